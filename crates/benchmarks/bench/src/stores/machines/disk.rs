//! A disk whose syncs can be slow, or that hangs: ext4 on a loop device, whose file this program serves by FUSE.
//!
//! The delay lies in the device's flush, so it reaches each way to sync, also `O_DSYNC`. Cached reads and buffered
//! writes stay as fast as ext4 makes them. If the nodes' files were in FUSE themselves, a sync would block the writes
//! to its file. The device does one thing at a time, so a sync also waits for the sync of another file.

use std::{
    ffi::CStr,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use fuse_backend_rs::{
    abi::fuse_abi::{Attr, stat64},
    api::{
        filesystem::{Context, Entry, FileSystem, FsOptions, OpenOptions, ROOT_ID, ZeroCopyReader, ZeroCopyWriter},
        server::Server,
    },
    transport::{FuseChannel, FuseSession},
};
use parking_lot::{Condvar, Mutex};
use rustix::fs::FileType;

use super::run;

/// The inode of the one file in the FUSE folder. Each name finds it.
const IMAGE_INODE: u64 = ROOT_ID + 1;
/// How long the kernel may cache attributes, which never change.
const CACHED: Duration = Duration::from_secs(86_400);

/// How fast a disk is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speed {
    /// As fast as the disk that has its file.
    Healthy,
    /// A sync takes at least this long.
    SlowSyncs(Duration),
    /// No read, write or sync of the device ends.
    Hung,
}

/// A mounted disk. Dropping it unmounts it.
#[derive(Debug)]
pub struct Disk {
    root: PathBuf,
    device: Arc<Device>,
    /// Dropped after `root` is unmounted.
    _served: Served,
}

impl Disk {
    /// Creates an empty disk in a new folder.
    pub(super) fn make(folder: &Path, gib: u64) -> Result<Self> {
        let [image, fuse, root] = ["image", "fuse", "root"].map(|name| folder.join(name));
        fs::create_dir_all(&fuse)?;
        fs::create_dir_all(&root)?;
        let file = File::create_new(&image)?;
        let bytes = gib << 30;
        file.set_len(bytes)?;
        // With a journal, each sync would flush the device twice.
        run(Command::new("mkfs.ext4").args(["-q", "-O", "^has_journal", "-m", "0", "-T", "largefile"]).arg(&image))?;

        let device = Arc::new(Device {
            file: Mutex::new(file),
            bytes,
            speed: Mutex::new(Speed::Healthy),
            changed: Condvar::new(),
        });
        let served = Served::at(&fuse, device.clone()).context("FUSE can't be mounted. It needs /dev/fuse")?;
        run(Command::new("mount").args(["-t", "ext4", "-o", "loop,noinit_itable"]).arg(fuse.join("image")).arg(&root))?;
        Ok(Self { root, device, _served: served })
    }

    /// Where it is mounted.
    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Changes the speed, also for the operation that is under way.
    pub fn set_speed(&self, speed: Speed) {
        *self.device.speed.lock() = speed;
        self.device.changed.notify_all();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.set_speed(Speed::Healthy);
        if let Err(error) = run(Command::new("umount").arg(&self.root)) {
            dynamo_output::errln!("{error:#}");
        }
    }
}

/// A FUSE mount, and the thread that answers the kernel.
struct Served {
    session: FuseSession,
    thread: Option<JoinHandle<()>>,
}

impl Served {
    fn at(folder: &Path, device: Arc<Device>) -> Result<Self> {
        let mut session = FuseSession::new(folder, "dynamo-bench", "", false)?;
        session.mount()?;
        let channel = session.new_channel()?;
        let thread = thread::Builder::new().name("disk".to_owned()).spawn(move || serve(channel, device))?;
        Ok(Self { session, thread: Some(thread) })
    }
}

fn serve(mut channel: FuseChannel, device: Arc<Device>) {
    let server = Server::new(device);
    while let Ok(Some((request, response))) = channel.get_request() {
        // This fails only if the kernel no longer waits for the response.
        let _ = server.handle_message(request, response.into(), None, None);
    }
}

impl std::fmt::Debug for Served {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.session.mountpoint().fmt(f)
    }
}

impl Drop for Served {
    /// Ends the thread. The session then unmounts the folder.
    fn drop(&mut self) {
        if self.session.wake().is_ok()
            && let Some(thread) = self.thread.take()
        {
            let _ = thread.join();
        }
    }
}

/// The file behind the loop device, as a file system.
#[derive(Debug)]
struct Device {
    file: Mutex<File>,
    bytes: u64,
    speed: Mutex<Speed>,
    changed: Condvar,
}

impl Device {
    /// Blocks for as long as the speed demands. `sync_began` is `None` for a read or a write.
    fn wait(&self, sync_began: Option<Instant>) {
        let mut speed = self.speed.lock();
        loop {
            match (*speed, sync_began) {
                (Speed::Hung, _) => self.changed.wait(&mut speed),
                (Speed::SlowSyncs(time), Some(began)) if began.elapsed() < time => {
                    self.changed.wait_until(&mut speed, began + time);
                }
                _ => return,
            }
        }
    }

    fn attributes(&self, inode: u64) -> stat64 {
        let kind = if inode == ROOT_ID { FileType::Directory } else { FileType::RegularFile };
        Attr { ino: inode, size: self.bytes, mode: kind.as_raw_mode() | 0o700, nlink: 1, ..Attr::default() }.into()
    }
}

impl FileSystem for Device {
    type Inode = u64;
    type Handle = u64;

    fn init(&self, _: FsOptions) -> io::Result<FsOptions> {
        Ok(FsOptions::BIG_WRITES | FsOptions::MAX_PAGES)
    }

    fn lookup(&self, _: &Context, _: u64, _: &CStr) -> io::Result<Entry> {
        let attr = self.attributes(IMAGE_INODE);
        Ok(Entry { inode: IMAGE_INODE, attr, attr_timeout: CACHED, entry_timeout: CACHED, ..Entry::default() })
    }

    fn getattr(&self, _: &Context, inode: u64, _: Option<u64>) -> io::Result<(stat64, Duration)> {
        Ok((self.attributes(inode), CACHED))
    }

    fn open(&self, _: &Context, _: u64, _: u32, _: u32) -> io::Result<(Option<u64>, OpenOptions, Option<u32>)> {
        // ext4 has a cache already.
        Ok((None, OpenOptions::DIRECT_IO, None))
    }

    fn read(
        &self,
        _: &Context,
        _: u64,
        _: u64,
        to: &mut dyn ZeroCopyWriter,
        size: u32,
        offset: u64,
        _: Option<u64>,
        _: u32,
    ) -> io::Result<usize> {
        self.wait(None);
        to.write_from(&mut *self.file.lock(), size as usize, offset)
    }

    fn write(
        &self,
        _: &Context,
        _: u64,
        _: u64,
        from: &mut dyn ZeroCopyReader,
        size: u32,
        offset: u64,
        _: Option<u64>,
        _: bool,
        _: u32,
        _: u32,
    ) -> io::Result<usize> {
        self.wait(None);
        from.read_to(&mut *self.file.lock(), size as usize, offset)
    }

    fn fsync(&self, _: &Context, _: u64, _: bool, _: u64) -> io::Result<()> {
        let began = Instant::now();
        self.file.lock().sync_data()?;
        self.wait(Some(began));
        Ok(())
    }
}
