//! A place in memory, and views of it that are read-only or stand still at a chosen operation.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use dynamo_backup::{Created, Error, Limits, Repository, RestoreOptions, State, location::Location};
use futures_util::{FutureExt, StreamExt, stream::BoxStream};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
    PutOptions, PutPayload, PutResult, Result, memory::InMemory, path::Path,
};
use tokio::sync::{Notify, Semaphore};

use crate::{
    cluster::{Content, Memory},
    from, named,
};

pub struct TestLocation {
    store: Arc<InMemory>,
    pub files: Location,
    pub limits: Limits,
}

impl TestLocation {
    pub fn new() -> Self {
        Self::of(InMemory::new(), Limits { part_bytes: 400, part_records: 20, ..Limits::default() })
    }

    fn of(store: InMemory, limits: Limits) -> Self {
        let store = Arc::new(store);
        Self { files: Location::of_store(store.clone(), "memory"), store, limits }
    }

    pub fn copy(&self) -> Self {
        Self::of(self.store.fork(), self.limits)
    }

    pub fn repository(&self) -> Repository {
        Repository::new(self.files.clone()).with_limits(self.limits)
    }

    /// For a command that comes when all locks have expired.
    pub fn later(&self) -> Repository {
        self.repository().with_limits(Limits { lock_expiry: Duration::ZERO, ..self.limits })
    }

    /// For a command that comes when interrupted runs have expired, too.
    pub fn much_later(&self) -> Repository {
        self.repository().with_limits(Limits { lock_expiry: Duration::ZERO, run_expiry: Duration::ZERO, ..self.limits })
    }

    pub fn read_only(&self) -> Repository {
        self.view(usize::MAX, true).0
    }

    /// A repository that stands still after so many operations.
    pub fn stopping_after(&self, operations: usize) -> (Repository, Arc<Gate>) {
        self.view(operations, false)
    }

    /// Each listing fails after ten objects.
    pub fn with_failing_pages(&self) -> (Location, Arc<Gate>) {
        let gate =
            Arc::new(Gate { allowed: usize::MAX, begun: 0.into(), reached: Notify::new(), barrier: Semaphore::new(0) });
        let view = View { store: self.store.clone(), gate: gate.clone(), is_read_only: true, page: 10 };
        (Location::of_store(Arc::new(view), "memory"), gate)
    }

    fn view(&self, allowed: usize, is_read_only: bool) -> (Repository, Arc<Gate>) {
        let gate = Arc::new(Gate { allowed, begun: 0.into(), reached: Notify::new(), barrier: Semaphore::new(0) });
        let view = View { store: self.store.clone(), gate: gate.clone(), is_read_only, page: usize::MAX };
        (Repository::new(Location::of_store(Arc::new(view), "memory")).with_limits(self.limits), gate)
    }

    pub async fn names(&self, folder: &str) -> Vec<String> {
        self.files.list(folder).await.unwrap().into_iter().map(|object| object.name).collect()
    }

    pub async fn part_bytes(&self) -> u64 {
        self.files.list("parts").await.unwrap().iter().map(|object| object.bytes).sum()
    }

    pub async fn edit(&self, object: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut content = self.files.get(object).await.unwrap().unwrap().to_vec();
        change(&mut content);
        self.files.put(object, content.into()).await.unwrap();
    }

    pub async fn back_up(&self, cluster: &Memory, id: &str) -> Created {
        self.repository().create(cluster, &named(id)).await.unwrap()
    }

    pub async fn states(&self) -> Vec<State> {
        self.read_only().list().await.unwrap().iter().map(|backup| backup.state).collect()
    }

    /// What a restore into a new cluster gives.
    pub async fn restore(&self, options: &RestoreOptions) -> Result<Content, Error> {
        let cluster = Memory::new("new", 2);
        let restored = self.read_only().plan_restore(&cluster, options).await?.apply(&cluster, None, false).await?;
        let content = cluster.content();
        assert_eq!((restored.keys, restored.kept), (content.len() as u64, 0));
        Ok(content)
    }

    pub async fn content(&self, id: &str) -> Content {
        self.restore(&from(id)).await.unwrap()
    }
}

#[derive(Debug)]
pub struct Gate {
    allowed: usize,
    begun: AtomicUsize,
    reached: Notify,
    barrier: Semaphore,
}

impl Gate {
    /// Runs a command until it stands still. False if it succeeds before that.
    pub async fn stops<T>(&self, command: impl Future<Output = Result<T, Error>>) -> bool {
        tokio::select! {
            result = command => result.map(|_| false).unwrap(),
            () = self.reached.notified() => true,
        }
    }

    pub fn open(&self) {
        self.barrier.close();
    }

    async fn pass(self: Arc<Self>) {
        if self.begun.fetch_add(1, Relaxed) >= self.allowed {
            self.reached.notify_one();
            self.barrier.acquire().await.unwrap_err();
        }
    }
}

#[derive(Debug, Clone)]
struct View {
    store: Arc<InMemory>,
    gate: Arc<Gate>,
    is_read_only: bool,
    /// A listing fails after so many objects.
    page: usize,
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("memory")
    }
}

fn denied<T>(path: &Path) -> Result<T> {
    Err(object_store::Error::PermissionDenied { path: path.to_string(), source: "not allowed".into() })
}

#[async_trait]
impl ObjectStore for View {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.gate.clone().pass().await;
        if self.is_read_only { denied(path) } else { self.store.put_opts(path, payload, options).await }
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.gate.clone().pass().await;
        self.store.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let Self { store, gate, is_read_only, .. } = self.clone();
        if is_read_only {
            return paths.map(|path| denied(&path?)).boxed();
        }
        gate.pass().map(move |()| store.delete_stream(paths)).flatten_stream().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_with_offset(prefix, &Path::default())
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        let (Self { store, gate, page, .. }, prefix, offset) = (self.clone(), prefix.cloned(), offset.clone());
        let listed = gate.pass().map(move |()| store.list_with_offset(prefix.as_ref(), &offset)).flatten_stream();
        listed.enumerate().map(move |(at, object)| if at < page { object } else { denied(&object?.location) }).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn put_multipart_opts(&self, path: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        denied(path)
    }

    async fn copy_opts(&self, _: &Path, to: &Path, _: CopyOptions) -> Result<()> {
        denied(to)
    }
}

#[tokio::test]
async fn a_listing_goes_on_behind_a_page_that_has_failed() {
    let test_location = TestLocation::new();
    for number in 0..95 {
        test_location.files.put(&format!("archive/pieces/{number:03}"), "piece".into()).await.unwrap();
    }
    let (location, gate) = test_location.with_failing_pages();
    let listed = location.child("archive").list("pieces").await.unwrap();
    assert!(listed.into_iter().map(|object| object.name).eq((0..95).map(|number| format!("pieces/{number:03}"))));
    assert_eq!(gate.begun.load(Relaxed), 10);
}
