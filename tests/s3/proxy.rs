//! An HTTP proxy in front of the S3 server. It injects faults, and holds requests so that a test can act midway.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex},
    thread,
    time::Duration,
};

use crate::server::Server;

/// What happens to a request.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Fate {
    Pass,
    /// It waits until the next rule decides.
    Hold,
    /// The proxy answers with this status and S3 error code.
    Answer(u16, &'static str),
    /// The proxy answers with this status and body.
    Say(u16, &'static str),
    /// The server executes it, and half of the response arrives.
    Cut,
    /// The response arrives in chunks, with pauses.
    Slow,
    /// No response comes, and the connection stays open.
    Silence,
}

struct State {
    /// Decides by the request's first line and headers.
    rule: Box<dyn FnMut(&str) -> Fate + Send>,
    /// What this rule has decided.
    fates: Vec<Fate>,
}

/// Makes up for what an emulator lacks.
#[derive(Clone, Copy)]
pub struct Adapter {
    /// Changes a request's first line and headers.
    pub request: fn(&str) -> String,
    pub response: fn(Vec<u8>) -> Vec<u8>,
}

struct Shared {
    server: String,
    adapter: Adapter,
    state: Mutex<State>,
    changed: Condvar,
}

pub struct Proxy {
    pub url: String,
    shared: Arc<Shared>,
}

/// Whether a request writes records or their index.
pub fn writes_part(head: &str) -> bool {
    head.starts_with("PUT") && head.contains("/parts/")
}

impl Proxy {
    pub fn start(server: &Server) -> Self {
        Self::before(&server.address, Adapter { request: str::to_owned, response: |response| response })
    }

    pub fn before(address: &str, adapter: Adapter) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let state = Mutex::new(State { rule: Box::new(|_| Fate::Pass), fates: Vec::new() });
        let shared = Arc::new(Shared { server: address.to_owned(), adapter, state, changed: Condvar::new() });
        let proxy = Self { url: format!("http://{}", listener.local_addr().unwrap()), shared: shared.clone() };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = shared.clone();
                thread::spawn(move || shared.serve(&client));
            }
        });
        proxy
    }

    pub fn rule(&self, rule: impl FnMut(&str) -> Fate + Send + 'static) {
        *self.shared.state.lock().unwrap() = State { rule: Box::new(rule), fates: Vec::new() };
        self.shared.changed.notify_all();
    }

    /// Gives the chosen requests this fate, and passes the others.
    pub fn only(&self, mut chosen: impl FnMut(&str) -> bool + Send + 'static, fate: Fate) {
        self.rule(move |head| if chosen(head) { fate } else { Fate::Pass });
    }

    pub fn pass(&self) {
        self.rule(|_| Fate::Pass);
    }

    /// Whether the present rule has given a request this fate.
    pub fn did(&self, fate: Fate) -> bool {
        self.shared.state.lock().unwrap().fates.contains(&fate)
    }
}

impl Shared {
    fn decide(&self, head: &str) -> Fate {
        let mut state = self.state.lock().unwrap();
        loop {
            let fate = (state.rule)(head);
            state.fates.push(fate);
            if fate != Fate::Hold {
                return fate;
            }
            state = self.changed.wait(state).unwrap();
        }
    }

    /// Serves one request, and closes the connection.
    fn serve(&self, mut client: &TcpStream) -> io::Result<()> {
        let (head, body) = read_request(client)?;
        let forward = || self.forward(&head, &body);
        match self.decide(&head) {
            Fate::Pass | Fate::Hold => client.write_all(&forward()?),
            Fate::Answer(status, code) => {
                write!(client, "HTTP/1.1 {status} Fault\r\nconnection: close\r\n\r\n<Error><Code>{code}</Code></Error>")
            }
            Fate::Say(status, body) => write!(client, "HTTP/1.1 {status} Fault\r\nconnection: close\r\n\r\n{body}"),
            Fate::Cut => forward().and_then(|response| client.write_all(&response[..response.len() / 2])),
            Fate::Slow => {
                let response = forward()?;
                response.chunks(response.len() / 4 + 1).try_for_each(|chunk| {
                    thread::sleep(Duration::from_millis(25));
                    client.write_all(chunk)
                })
            }
            Fate::Silence => io::copy(&mut client, &mut io::sink()).map(drop),
        }
    }

    fn forward(&self, head: &str, body: &[u8]) -> io::Result<Vec<u8>> {
        let mut server = TcpStream::connect(&self.server)?;
        let mut response = Vec::new();
        let head = (self.adapter.request)(head);
        // The server may answer a refused upload early, and then reset the connection.
        let _ = server.write_all(&[head.trim_end().as_bytes(), b"\r\nconnection: close\r\n\r\n", body].concat());
        let _ = server.read_to_end(&mut response);
        Ok((self.adapter.response)(response))
    }
}

fn read_request(client: &TcpStream) -> io::Result<(String, Vec<u8>)> {
    let mut client = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if client.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    client.read_exact(&mut body)?;
    Ok((head, body))
}
