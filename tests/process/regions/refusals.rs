//! `dynamo replicate` over TLS: wrong links and credentials are refused with their cause, and lose nothing.

use std::fs;

use dynamo_test_cluster::{
    backups::until,
    nodes::Nodes,
    pki::{Authority, CLUSTER, Pki, Validity},
    user::{Running, User},
};
use dynamo_tls::{Name, Role};
use serde_json::json;

use super::{items, put, until_link};

/// One node with an authority of its own.
struct Region {
    nodes: Nodes,
    authority: Authority,
    admin: User,
    pki: Pki,
}

impl Region {
    fn start(user: &User) -> Self {
        let authority = Authority::new("ours");
        let pki = Pki::new(1, &authority);
        let mut settings = pki.settings(&json!({ "client_auth": "certificate" }));
        let keys = "[boss]\naws_access_key_id = boss\naws_secret_access_key = a-secret-for-tests\n\
                    read = *\nwrite = *\nmanage = *";
        let address = rcgen::SanType::IpAddress([127, 0, 0, 2].into());
        pki.give("api", authority.sign_with(|params| params.subject_alt_names.push(address)));
        settings["dynamodb"] = json!({
            "listen": "$DYNAMODB", "keys_dir": pki.mount("keys", &[("all", keys)]),
            "certificate_file": pki.path("api/certificate"), "key_file": pki.path("api/key"),
        });
        let nodes = Nodes::start_for(1, &settings, Some(pki.caller("boss")));
        let file = |name| pki.path(name);
        let admin =
            [("DYNAMO_TLS_CA", "trust"), ("DYNAMO_TLS_CERT", "boss/certificate"), ("DYNAMO_TLS_KEY", "boss/key")]
                .into_iter()
                .fold(user.clone(), |user, (variable, name)| user.with(variable, file(name).to_str().unwrap()))
                .with("DYNAMO_ENDPOINT", &nodes.endpoint("node-1"))
                .with("DYNAMO_DYNAMODB_ENDPOINT", &format!("https://{}", nodes.dynamodb_address("node-1")))
                .with_keys("boss", "a-secret-for-tests");
        Self { nodes, authority, admin, pki }
    }

    /// Fills a folder with credentials for this cluster.
    fn grants(&self, folder: &str, role: Role, validity: Validity) {
        let (certificate, key) = self.authority.sign(&Name::new(CLUSTER, role, "other"), validity);
        for (file, text) in [("ca.crt", &self.authority.pem), ("tls.key", &key), ("tls.crt", &certificate)] {
            self.admin.write("new", text);
            fs::create_dir_all(self.admin.path(folder)).unwrap();
            fs::rename(self.admin.path("new"), self.admin.path(folder).join(file)).unwrap();
        }
    }

    /// Starts the replicator, with one link that leads to `to`.
    fn replicates(&self, name: &str, link: &str, to: &Region, folder: &str) -> Running {
        let endpoint = to.nodes.endpoint("node-1");
        let link = format!("--link {link}={endpoint} --credentials {link}={folder}");
        self.admin.start(&format!("replicate --region {name} {link} --announce {name}.pem"))
    }
}

#[test]
fn a_wrong_link_or_credential_is_named_and_a_killed_replicator_loses_nothing() {
    let user = User::new();
    let [eu, us] = [(); 2].map(|()| Region::start(&user));
    eu.grants("to-eu", Role::Link, Validity::Now);
    us.grants("to-us", Role::Link, Validity::Now);
    eu.admin.ok("table create Orders --partition-key id:S");
    eu.admin.refused("region add us --table Orders", "need a replicator");
    eu.admin.refused("replicate --region eu --link eu=127.0.0.1:1", "own name");

    eu.replicates("eu", "us", &eu, "to-eu").wait_for_output("leads to this cluster itself");
    let mut replicator = eu.replicates("eu", "us", &us, "to-us");
    replicator.wait_for_output("no region yet");
    for (name, words) in [("eu", "calls itself eu too"), ("ap", "leads to the region ap, not to us")] {
        let _other = us.replicates(name, "sa", &eu, "to-eu");
        replicator.wait_for_output(words);
    }
    let _back = us.replicates("us", "eu", &eu, "to-eu");
    until_link(&eu.admin, None);

    us.admin.ok("table create Orders --partition-key number:N");
    put(&eu.admin, "first", 1);
    eu.admin.refused("region add us --table Orders", "with other keys");
    assert!(items(&us.admin).is_empty());
    us.admin.ok("table delete Orders --yes");
    eu.admin.ok("region add us --table Orders");
    assert_eq!(items(&us.admin), ["first=1"]);

    let as_link = us.admin.with("DYNAMO_TLS_CERT", "to-us/tls.crt").with("DYNAMO_TLS_KEY", "to-us/tls.key");
    for line in ["export --table Orders all.json", "get key", "region status"] {
        as_link.refused(line, "your credentials are not enough");
    }
    for (number, (role, validity, words)) in
        [(Role::Link, Validity::Past, "expired"), (Role::Restore, Validity::Now, "role `link`")].into_iter().enumerate()
    {
        us.grants("to-us", role, validity);
        drop(replicator);
        replicator = eu.replicates("eu", "us", &us, "to-us");
        replicator.wait_for_output(words);
        put(&eu.admin, "waits", number);
    }
    assert_eq!(items(&us.admin), ["first=1"]);
    us.grants("to-us", Role::Link, Validity::Now);
    until("the write arrives", || items(&us.admin) == ["first=1", "waits=1"]);
}

#[test]
fn a_link_outlives_the_other_regions_new_authority_without_new_files() {
    let user = User::new();
    let [eu, us] = [(); 2].map(|()| Region::start(&user));
    eu.grants("to-eu", Role::Link, Validity::Now);
    us.grants("to-us", Role::Link, Validity::Now);
    let replicator = eu.replicates("eu", "us", &us, "to-us");
    let _back = us.replicates("us", "eu", &eu, "to-eu");
    until_link(&eu.admin, None);

    let next = Authority::new("next");
    us.pki.renew(1, &next);
    us.pki.trust(&[&next]);
    until("us has only the new authority", || {
        us.admin.program(dynamo_test_cluster::cluster::dynamo()).arg("status").output().unwrap().status.success()
    });
    drop(replicator);
    let mut replicator = eu.replicates("eu", "us", &us, "to-us");
    replicator.wait_for_output("The link to us fails");
    until("the status says so", || eu.admin.json("region status")["problems"][0]["reason"] == "LinkDown");

    let name = Name::new(CLUSTER, Role::Link, "other");
    let key = rcgen::KeyPair::from_pem(&fs::read_to_string(user.path("to-us/tls.key")).unwrap()).unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.subject_alt_names.push(rcgen::SanType::URI(name.to_string().try_into().unwrap()));
    let renewed = next.sign_request(&params.serialize_request(&key).unwrap().pem().unwrap());
    // The file also has the certificate of a third region, and by mistake its key.
    let (third, third_key) = next.sign(&name, Validity::Now);
    let file = [next.pem.as_str(), &renewed, &third, &third_key].concat().replace('\n', "\r\n");
    assert!(!dynamo_tls::only_certificates(&file).contains("KEY"));
    user.write("us.pem", file);
    replicator.wait_for_output("The link to us works");
}
