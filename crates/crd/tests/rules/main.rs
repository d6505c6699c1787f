//! Tests the resource's validation rules. One table (`cases`) runs against a CEL evaluator in this process
//! (`evaluated`) and against a real API server (`served`). The server also applies defaults, bounds and the rules' cost
//! limits. Two more modules need the server: `subresources` tests status, scale and columns, and `stored` tests
//! existing objects.

mod applied;
mod backups;
mod cases;
mod declared;
mod evaluated;
mod served;
mod server;
mod stored;
mod subresources;
