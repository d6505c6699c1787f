//! Dead letters: the records that a trigger has discarded. They stay in its [`Store`] until a redrive sends them again.

use dynamo_dynamodb_client::{Error, Result, json::text, types::Query};
use dynamo_dynamodb_server::Operation;
use dynamo_text::counted;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use super::{
    handler::{Event, Handler, Verdict, fitting},
    store::{State, Store, key, number, numeric},
};

/// A record with two images does not fit into one item.
const CHUNK_BYTES: usize = 380_000;
const CALLS_AT_ONCE: usize = 8;

/// A dead letter, without its content.
pub struct Letter {
    id: String,
    chunks: u64,
    /// Why the record was discarded.
    pub why: String,
}

impl Store {
    fn letters_partition(&self) -> String {
        format!("letters#{}", self.name)
    }

    fn content_partition(&self) -> String {
        format!("content#{}", self.name)
    }

    fn chunk_key(&self, id: &str, chunk: u64) -> Value {
        key(&self.content_partition(), &format!("{id}-{chunk:03}"))
    }

    /// Their order is that of the stream, and one that is stored again replaces itself.
    pub(super) async fn add_dead_letters(&self, events: &[Event], why: &str) -> Result<()> {
        let add = async |event: &Event| {
            let id = format!("{:013}-{:0>40}", event.time_ms, event.sequence);
            let mut rest = &*event.json;
            let mut chunks = 0;
            while !rest.is_empty() {
                let end = rest.floor_char_boundary(CHUNK_BYTES);
                let mut chunk = self.chunk_key(&id, chunks);
                chunk["json"] = json!({ "S": rest[..end] });
                self.call(Operation::PutItem, json!({ "Item": chunk })).await?;
                rest = &rest[end..];
                chunks += 1;
            }
            // Last, so that a listed letter is whole.
            let mut letter = key(&self.letters_partition(), &id);
            letter["pieces"] = numeric(chunks);
            letter["why"] = json!({ "S": why });
            self.call(Operation::PutItem, json!({ "Item": letter })).await?;
            Ok(())
        };
        stream::iter(events).map(Ok).try_for_each_concurrent(CALLS_AT_ONCE, add).await
    }

    /// It stops counting after some thousands.
    pub async fn count_dead_letters(&self) -> Result<u64> {
        let query = Query { select: Some("COUNT"), ..self.query(&self.letters_partition(), "") };
        Ok(self.page(&query).await?.count)
    }

    /// Up to so many dead letters, the oldest first.
    pub async fn letters(&self, after: Option<&Letter>, most: usize) -> Result<Vec<Letter>> {
        let partition = self.letters_partition();
        let exclusive_start_key = after.map(|letter| key(&partition, &letter.id));
        let query = Query { limit: Some(most), exclusive_start_key, ..self.query(&partition, "") };
        let letter = |item: &Value| Letter {
            id: text(&item["name"]["S"]).to_owned(),
            chunks: number(&item["pieces"]),
            why: text(&item["why"]["S"]).to_owned(),
        };
        Ok(self.page(&query).await?.items.iter().map(letter).collect())
    }

    /// The record of a dead letter.
    pub async fn open(&self, letter: &Letter) -> Result<Event> {
        let chunks = self.all(&self.content_partition(), &letter.id).await?;
        let json: String = chunks.iter().map(|chunk| text(&chunk["json"]["S"])).collect();
        let damaged = |_| Error::Unavailable(format!("the dead letter {} is incomplete", letter.id));
        Ok(Event::of(&serde_json::from_str(&json).map_err(damaged)?, self.client.host.wall_ms()))
    }

    async fn delete_letters(&self, letters: &[Letter]) -> Result<()> {
        let delete = async |Letter { id, chunks, .. }: &Letter| {
            // The letter goes before its content, so that a listed letter is whole.
            self.delete(key(&self.letters_partition(), id)).await?;
            for chunk in 0..*chunks {
                self.delete(self.chunk_key(id, chunk)).await?;
            }
            Ok(())
        };
        stream::iter(letters).map(Ok).try_for_each_concurrent(CALLS_AT_ONCE, delete).await
    }

    /// Deletes the state and the dead letters.
    pub async fn remove(&self) -> Result<()> {
        loop {
            match &self.letters(None, 1000).await?[..] {
                [] => return self.delete(State::key(&self.name)).await,
                letters => self.delete_letters(letters).await?,
            }
        }
    }

    /// Sends the dead letters again, and returns their number. It stops at the first one that the handler does not
    /// take, so that the others stay in order.
    pub async fn redrive(&self, handler: &Handler, batch_size: usize, on_sent: impl Fn(u64)) -> Result<u64> {
        let host = &*self.client.host;
        let mut sent = 0;
        loop {
            let letters = self.letters(None, batch_size).await?;
            let mut events = Vec::new();
            while events.len() < letters.len() && fitting(&events) == events.len() {
                events.push(self.open(&letters[events.len()]).await?);
            }
            events.truncate(fitting(&events));
            if events.is_empty() {
                return Ok(sent);
            }
            let verdict = handler.invoke(host, &events, |why| host.waiting(why)).await;
            let handled = verdict.handled_of(events.len());
            self.delete_letters(&letters[..handled]).await?;
            sent += handled as u64;
            on_sent(handled as u64);
            if let Verdict::Away(why) | Verdict::Failed { why, .. } = verdict {
                let sent = counted(sent, "dead letter");
                return Err(Error::Differs(format!("{why}. It has taken {sent}, and the others are kept")));
            }
        }
    }
}
