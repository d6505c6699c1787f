//! The S3 server is killed, slow, overloaded or full, or the keys expire, while a command runs.

use dynamo_test_cluster::{
    backups::{fill, small_cluster},
    cluster::Cluster,
    user::{Running, User},
};

use crate::{
    proxy::{Fate, Proxy, writes_part},
    server::{RIGHTS, Server, credentials_file},
};

pub const URL: &str = "s3://backups/shop";
pub const CREATE: &str = "backup create --to s3://backups/shop";
const KEYS: usize = 300;

/// A cluster with data, and a user who reaches S3 through the proxy.
pub struct Scene {
    pub server: Server,
    pub proxy: Proxy,
    pub user: User,
    _cluster: Cluster,
}

impl Scene {
    pub fn start() -> Self {
        let server = Server::start();
        let proxy = Proxy::start(&server);
        let cluster = small_cluster();
        fill(&cluster, KEYS);
        Self { user: User::new().at(&cluster).with_s3(&proxy.url), server, proxy, _cluster: cluster }
    }

    /// Starts a backup, and holds its first upload of records.
    pub fn midway(&self, flags: &str) -> Running {
        self.proxy.only(writes_part, Fate::Hold);
        let mut backup = self.user.start(&format!("{CREATE} {flags}"));
        backup.until("the backup uploads", || self.proxy.did(Fate::Hold));
        backup
    }

    /// Restores the newest backup under another name, and compares the two buckets.
    pub fn check(&self) {
        self.user.ok(&format!("backup restore --from {URL} --bucket default --as copy"));
        let [original, copy] = ["default", "copy"].map(|bucket| {
            let mut lines: Vec<_> =
                self.user.ok(&format!("export --bucket {bucket}")).lines().map(String::from).collect();
            lines.retain(|line| line.contains("key-"));
            lines.sort();
            lines
        });
        assert!(original.len() == KEYS && original == copy, "{:?} and {:?}", original.first(), copy.first());
    }
}

#[test]
fn a_backup_waits_for_a_server_that_was_killed() {
    let mut scene = Scene::start();
    let mut backup = scene.midway("");
    scene.server.kill();
    scene.proxy.pass();
    backup.wait_for_output("does not answer");
    scene.server.restart();
    backup.ends(0, "");
    scene.check();
}

#[test]
fn backup_and_restore_get_through_503_slow_answers_and_lost_answers() {
    let scene = Scene::start();
    // The 404 is a gateway's. It must not be taken for a missing object.
    let faults = [Fate::Answer(503, "SlowDown"), Fate::Slow, Fate::Cut, Fate::Answer(502, ""), Fate::Pass];
    let mut faults = faults.into_iter().cycle();
    let mut gateway = Some(Fate::Answer(404, ""));
    let mut refusals = vec![
        Fate::Answer(400, "BadDigest"),
        Fate::Answer(400, "KMS.ThrottlingException"),
        Fate::Answer(403, "RequestLimitExceeded"),
    ];
    scene.proxy.rule(move |head| {
        if let Some(refusal) = refusals.pop_if(|_| writes_part(head)) {
            return refusal;
        }
        let reads_part = head.starts_with("GET") && head.contains("/parts/");
        gateway.take_if(|_| reads_part).or_else(|| faults.next()).unwrap()
    });
    scene.user.start(CREATE).ends(0, "503 SlowDown");
    scene.check();
    assert!(scene.proxy.did(Fate::Answer(404, "")) && scene.proxy.did(Fate::Answer(400, "BadDigest")));
}

#[test]
fn a_request_that_gets_no_answer_is_sent_again() {
    let scene = Scene::start();
    scene.user.ok(CREATE);
    let mut silence = Some(Fate::Silence);
    scene.proxy.rule(move |head| silence.take_if(|_| head.contains("/parts/")).unwrap_or(Fate::Pass));
    scene.user.start(&format!("backup verify {URL} --patience 10s")).ends(0, "was silent");
}

#[test]
fn a_server_that_is_full_or_keeps_failing_ends_the_backup_and_spoils_no_other() {
    let scene = Scene::start();
    let Scene { user, proxy, server, .. } = &scene;
    user.ok(&format!("{CREATE} --id first"));
    let second = format!("{CREATE} --id second --full --keep-last 1 --report report");
    server.set_quota(10_000);
    user.refused(&second, "is full");
    server.set_quota(0);
    proxy.only(writes_part, Fate::Answer(507, "XMinioStorageFull"));
    user.refused(&second, "Make room");
    proxy.only(writes_part, Fate::Answer(503, "SlowDown"));
    user.start(&format!("{second} --patience 1h --stall-timeout 2")).ends(124, "no progress for 2 s");
    user.start(&format!("{second} --patience 2s")).ends(3, "Earlier backups are not affected");
    assert!(user.read_json("report")["error"].is_string());
    assert_eq!(user.backups(URL), ["first good", "second unfinished"]);
    scene.check();

    proxy.only(|head| head.starts_with("DELETE") && head.contains("/manifests/"), Fate::Answer(403, "AccessDenied"));
    user.start(&second).ends(0, "pruning failed");
    assert!(user.read_json("report")["warning"].is_string());
    assert_eq!(user.backups(URL), ["first good", "second good"]);

    proxy.only(|head| head.contains("manifests") && head.contains("list-type"), Fate::Say(200, "<ListBucketResult/>"));
    let parts = server.objects("shop/parts");
    user.start(&format!("backup prune {URL} --keep-last 7")).ends(1, "no manifests: nothing was deleted");
    assert_eq!(server.objects("shop/parts"), parts);

    proxy.only(|head| head.starts_with("PUT"), Fate::Answer(507, "XMinioStorageFull"));
    assert_ne!(user.json(&format!("backup prune {URL} --keep-last 1"))["freed_bytes"], 0);
}

#[test]
fn keys_that_expire_midway_are_read_again() {
    let scene = Scene::start();
    let old = scene.server.temporary_keys(&RIGHTS);
    scene.user.write("keys", credentials_file(&old));
    let mut backup = scene.midway("--s3-credentials keys");
    // Real keys last for at least 15 minutes, so the proxy ends them.
    scene.proxy.only(move |head| head.contains(&old[0]), Fate::Answer(400, "ExpiredToken"));
    backup.wait_for_output("renew the keys");
    scene.user.write("keys", credentials_file(&scene.server.temporary_keys(&RIGHTS)));
    backup.ends(0, "");
    scene.check();
}

#[test]
fn in_kubernetes_a_backup_waits_until_it_reaches_a_node() {
    let cluster = small_cluster();
    fill(&cluster, 10);
    let user = User::new().at(&cluster);
    cluster.kill("node-1");
    user.start("backup create --to backups").ends(3, "");

    let mut backup = user.with("KUBERNETES_SERVICE_HOST", "127.0.0.1").start("backup create --to backups");
    backup.wait_for_output("waiting");
    cluster.restart("node-1");
    backup.ends(0, "");
}
