//! `dynamo cart`: a shopping cart. In a bucket of maps it has quantities, and needs no merge. In a plain bucket it is
//! the paper's cart, whose siblings are merged by union (§4.4).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clap::{Args, Subcommand};
use dynamo_client::{Client, Fetched, Put, Typed, Update};
use dynamo_reports::keys::{self, Content};
use serde_json::json;

use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo bucket create carts --mode map
  dynamo cart add alice book --quantity 2 --bucket carts
  dynamo cart remove alice pen --bucket carts
  dynamo cart show alice --bucket carts
  dynamo cart add alice book          # the paper's cart, in the default bucket

A cart is the key `cart:NAME`, and an added item is never lost. In a bucket of maps, it maps items to quantities, and \
a removed item stays away. In a plain bucket it is a JSON array of items, as in the paper (§4.4): concurrent changes \
become siblings and are merged by union, so a removed item can come back.";

/// A shopping cart, as a map or as in the paper
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Adds an item, or sets its quantity
    Add {
        #[command(flatten)]
        change: Change,
        /// In a bucket of maps: how many the cart has afterwards [default: as before, or 1]
        #[arg(short, long, value_parser = clap::value_parser!(u64).range(1..))]
        quantity: Option<u64>,
    },
    /// Removes an item
    #[command(after_help = EXAMPLES)]
    Remove(Change),
    /// Shows the items
    Show(Cart),
}

#[derive(Debug, Args)]
struct Change {
    /// Whose cart
    cart: String,
    /// The item
    #[arg(allow_hyphen_values = true)]
    item: String,
    /// How many replicas have to hold the change [default: the bucket's W]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    w: Option<u32>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Cart {
    /// Whose cart
    cart: String,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Common {
    /// How many replicas have to answer the read [default: the bucket's R]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    r: Option<u32>,
    #[command(flatten)]
    bucket: args::Bucket,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

/// The items of the paper's cart. Each is there once.
type Items = BTreeSet<String>;

/// A cart that was read.
struct Contents {
    /// With their quantities.
    items: BTreeMap<String, u64>,
    is_map: bool,
    /// The number of siblings. 0 for a cart that was never filled.
    siblings: usize,
    context: Bytes,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Add { change, quantity } => change.add(quantity).await,
            Action::Remove(change) => change.remove().await,
            Action::Show(cart) => cart.show().await,
        }
    }
}

impl Cart {
    async fn show(&self) -> Result<(), Failure> {
        let client = self.common.endpoint.connect().await?;
        let cart = self.common.read(&client, &self.cart).await?;
        if cart.siblings == 0 && !cart.is_map {
            if self.common.output.json() {
                self.common.print(&self.cart, &cart, 0)?;
            }
            return Err(Failure::not_found(format!("there is no cart of {}", self.cart)));
        }
        if cart.siblings > 1 {
            dynamo_output::errln!(
                "note: shows {} siblings merged by union; the next add or remove writes them merged",
                cart.siblings
            );
        }
        self.common.print(&self.cart, &cart, cart.siblings)
    }
}

impl Change {
    async fn add(&self, quantity: Option<u64>) -> Result<(), Failure> {
        let (client, mut cart) = self.read().await?;
        if !cart.is_map && quantity.is_some_and(|quantity| quantity > 1) {
            return Err(Failure::usage(format!(
                "only a cart in a bucket of maps has quantities: nothing was written; run `{}`, and add --bucket carts",
                self.common.endpoint.command("bucket create carts --mode map")
            )));
        }
        let current = cart.items.entry(self.item.clone()).or_insert(1);
        if let Some(quantity) = quantity {
            *current = quantity;
        }
        self.write(&client, cart).await
    }

    async fn remove(&self) -> Result<(), Failure> {
        let (client, mut cart) = self.read().await?;
        if cart.items.remove(&self.item).is_none() {
            return Err(Failure::not_found(format!("{} is not in {}'s cart", self.item, self.cart)));
        }
        self.write(&client, cart).await
    }

    async fn read(&self) -> Result<(Client, Contents), Failure> {
        let client = self.common.endpoint.connect().await?;
        let cart = self.common.read(&client, &self.cart).await?;
        Ok((client, cart))
    }

    async fn write(&self, client: &Client, cart: Contents) -> Result<(), Failure> {
        if cart.is_map { self.write_entry(client, cart).await } else { self.write_whole(client, cart).await }
    }

    /// A map takes only the change of the one item.
    async fn write_entry(&self, client: &Client, cart: Contents) -> Result<(), Failure> {
        let update = Update::of(&self.common.bucket.bucket, key(&self.cart)).context(cart.context.clone());
        let update = match cart.items.get(&self.item) {
            Some(quantity) => update.put(&self.item, quantity.to_string()),
            None => update.remove(self.item.clone()),
        };
        client.apply(update.quorums(None, self.w)).await?;
        self.common.print(&self.cart, &cart, 1)
    }

    /// The paper's cart is one value. The context makes it replace all siblings that were read.
    async fn write_whole(&self, client: &Client, cart: Contents) -> Result<(), Failure> {
        let put = Put {
            bucket: self.common.bucket.bucket.clone(),
            key: key(&self.cart),
            value: serde_json::to_vec(&Vec::from_iter(cart.items.keys())).expect("strings can be written").into(),
            context: cart.context.clone(),
            w: self.w,
        };
        let written = client.put(put).await?;
        if cart.siblings > 1 {
            dynamo_output::errln!("note: merged {} siblings by union", cart.siblings);
        }
        if written.siblings > 1 {
            dynamo_output::errln!("note: somebody changed the cart at the same time; the next look at it merges both");
        }
        self.common.print(&self.cart, &cart, written.siblings as usize)
    }
}

impl Common {
    async fn read(&self, client: &Client, cart: &str) -> Result<Contents, Failure> {
        let no_cart = |problem: String| {
            Failure::usage(format!("cart:{cart} holds something that is no cart ({problem}). It was left as it is"))
        };
        match keys::read(client, &self.bucket.bucket, &key(cart), self.r).await? {
            Content::Plain(found) => {
                let items = merge(&found.values).map_err(|problem| no_cart(problem.to_string()))?;
                let items = items.into_iter().map(|item| (item, 1)).collect();
                Ok(Contents { items, is_map: false, siblings: found.values.len(), context: found.context })
            }
            Content::Typed(Fetched { value: Typed::Map(entries), context, exists }) => {
                let with_quantity = |(item, digits): (String, Bytes)| match String::from_utf8_lossy(&digits).parse() {
                    Ok(quantity) => Ok((item, quantity)),
                    Err(_) => Err(no_cart(format!("the value of {item:?} is no quantity"))),
                };
                let items = entries.into_iter().map(with_quantity).collect::<Result<_, _>>()?;
                Ok(Contents { items, is_map: true, siblings: exists.into(), context })
            }
            Content::Typed(other) => Err(no_cart(format!("a {}, and a cart needs a map", other.value.data_type()))),
        }
    }

    fn print(&self, name: &str, Contents { items, is_map, .. }: &Contents, siblings: usize) -> Result<(), Failure> {
        if self.output.json() {
            let mut document = json!({ "cart": name, "items": Vec::from_iter(items.keys()), "siblings": siblings });
            if *is_map {
                document["quantities"] = json!(items);
            }
            return output::document(&document);
        }
        if items.is_empty() {
            return output::line(format!("{name}: empty"));
        }
        let shown = |(item, quantity): (&String, &u64)| match quantity {
            1 => item.clone(),
            _ => format!("{quantity} x {item}"),
        };
        output::line(format!("{name}: {}", Vec::from_iter(items.iter().map(shown)).join(", ")))
    }
}

fn key(cart: &str) -> Bytes {
    format!("cart:{cart}").into()
}

/// The union of all siblings.
fn merge(siblings: &[Bytes]) -> Result<Items, serde_json::Error> {
    let mut union = Items::new();
    for sibling in siblings {
        union.append(&mut serde_json::from_slice::<Items>(sibling)?);
    }
    Ok(union)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cart(items: &[&str]) -> Bytes {
        serde_json::to_vec(items).unwrap().into()
    }

    #[test]
    fn concurrent_carts_merge_to_their_union_in_any_order() {
        let a = cart(&["book", "pen"]);
        let b = cart(&["apple", "book"]);
        let merged = merge(&[a.clone(), b.clone()]).unwrap();
        assert_eq!(merged.iter().collect::<Vec<_>>(), ["apple", "book", "pen"]);
        assert_eq!(merged, merge(&[b, a]).unwrap());
    }

    #[test]
    fn a_removed_item_comes_back_from_a_sibling_that_never_saw_the_removal() {
        let merged = merge(&[cart(&["book"]), cart(&["book", "pen"])]).unwrap();
        assert!(merged.contains("pen"));
    }

    #[test]
    fn something_else_under_the_key_is_told_and_not_overwritten() {
        assert!(merge(&[Bytes::from_static(b"hello")]).is_err());
        assert!(merge(&[Bytes::from_static(b"{\"a\":1}")]).is_err());
        assert!(merge(&[]).unwrap().is_empty());
    }
}
