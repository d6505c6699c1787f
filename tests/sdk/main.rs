//! The suite `sdk`: real clusters through the AWS SDKs, curl and a browser. `.ci/run sdk` installs them and runs it.
//!
//! Each test here starts a cluster, and runs a function of a Python file in this folder against it.

mod examples;
mod fields;
mod moves;
mod teams;

use std::{fs, path::Path};

use dynamo_test_cluster::{
    cluster::Cluster,
    sdk::{check, prepare_s3},
};
use dynamo_test_support::authority::Authority;

fn no_files(_: &Path) {}

const RELOAD: &str = "--set=tls.reload_ms=50";
const KEYS: &[&str] = &["--set=dynamodb.keys_dir=$FILES", RELOAD];

#[test]
fn only_a_request_that_a_known_key_has_signed_is_served() {
    check("access.signatures", 1, &[KEYS, &["--allow-origin=https://shop.example"]].concat(), no_files);
}

#[test]
fn a_key_has_its_rights_and_no_others() {
    check("access.rights", 1, KEYS, no_files);
}

#[test]
fn keys_are_rotated_and_revoked_without_a_restart_and_no_secret_is_logged() {
    check("access.rotation", 1, &[KEYS, &["--set=log.level=debug"]].concat(), no_files);
}

/// The nodes load the folder `keys`, which the commands fill.
fn check_with_roles(function: &str, nodes: usize, more: &[&str]) {
    let flags = [&["--keys=$FILES/keys", RELOAD], more].concat();
    check(function, nodes, &flags, |dir| fs::create_dir(dir.join("keys")).unwrap());
}

#[test]
fn a_tenants_session_works_at_each_node_for_its_own_items_and_ends_with_its_role() {
    check_with_roles("roles.tenants", 3, &[]);
}

#[test]
fn a_tables_policy_reaches_each_node_and_the_tools_keep_it() {
    check_with_roles("roles.tables", 3, &["--set=dynamodb.open_client_port=true"]);
}

#[test]
fn a_token_gives_a_profile_its_sessions_and_opens_single_buckets() {
    check_with_roles("roles.web_identity", 1, &["--tls"]);
}

#[test]
fn limits_of_keys_and_tables_hold_over_all_nodes_and_are_refused_as_aws_does() {
    check("limits.keys_and_tables", 3, KEYS, no_files);
}

#[test]
fn a_cluster_with_tls_shows_the_nodes_certificate_and_takes_tls_1_2_only_on_this_port() {
    check("access.cluster_certificate", 1, &["--tls"], no_files);
}

/// Writes an authority to `NAME-ca.pem`, and a certificate of it with its key to `NAME.pem`.
fn issue(dir: &Path, name: &str) {
    let authority = Authority::new(name);
    let (certificate, key) = authority.sign_server();
    fs::write(dir.join(format!("{name}-ca.pem")), authority.pem).unwrap();
    fs::write(dir.join(format!("{name}.pem")), certificate + &key).unwrap();
}

#[test]
fn the_users_own_certificate_is_shown_and_replaced_without_a_restart() {
    let flags = ["--set=dynamodb.certificate_file=$FILES/old.pem", "--set=dynamodb.key_file=$FILES/old.pem", RELOAD];
    check("access.own_certificate", 1, &flags, |dir| ["old", "new"].iter().for_each(|name| issue(dir, name)));
}

#[test]
fn the_largest_items_and_the_longest_keys_work_and_one_byte_more_is_refused() {
    check("items.sizes", 3, &[], no_files);
}

#[test]
fn an_unread_answer_holds_its_memory_and_other_calls_are_throttled() {
    check("items.throttling", 1, &["--set=dynamodb.memory_mib=1", "--set=dynamodb.transfer_ms=600000"], no_files);
}

#[test]
fn items_expire_and_the_others_stay() {
    check("items.expiry", 3, &[], no_files);
}

#[test]
fn conditional_counters_count_right_while_a_node_is_killed() {
    check("items.counters", 3, &[], no_files);
}

#[test]
fn global_indexes_converge_while_nodes_are_killed_a_disk_is_lost_and_the_ring_grows() {
    check("indexes.crashes", 3, &[], no_files);
}

#[test]
fn a_global_index_is_built_again_after_the_loss_of_most_disks() {
    check("indexes.loss", 3, &[], no_files);
}

#[test]
fn transfers_keep_their_sum_and_count_once_while_nodes_are_killed() {
    check("transactions.bank", 3, &[], no_files);
}

#[test]
fn a_stream_has_each_change_once_while_nodes_are_killed_a_disk_is_lost_and_the_ring_grows() {
    check("streams.crashes", 3, &["--set=dynamodb.stream_shard_ms=1000"], no_files);
}

#[test]
fn watch_resumes_and_says_why_it_stops() {
    check("streams.watching", 1, &[], no_files);
}

#[test]
fn a_local_cluster_carries_out_the_calls_about_backups_and_recovery() {
    check("recovery.calls", 1, &[], no_files);
}

#[test]
fn a_restore_refuses_bad_times_and_damage_before_it_writes() {
    check("recovery.refusals", 1, &[], no_files);
}

#[test]
fn a_deleted_table_is_restored_to_the_second_before_although_nodes_archiver_and_s3_were_killed() {
    let other = Cluster::start(1, &["--partitions", "16"]);
    check("recovery.bank", 3, &[], |dir| {
        prepare_s3(dir);
        fs::write(dir.join("other.json"), other.described().to_string()).unwrap();
    });
}

#[test]
fn no_call_fails_in_a_rolling_restart_behind_a_service_that_lags() {
    check("restarts.rolling", 3, &["--set=dynamodb.quiet_ms=3000"], no_files);
}

/// `other.json` describes a second cluster, of another shape.
fn check_with_two_clusters(function: &str, nodes: usize, other_nodes: usize) {
    let other = Cluster::start(other_nodes, &["--partitions", "16"]);
    check(function, nodes, &[], |dir| fs::write(dir.join("other.json"), other.described().to_string()).unwrap());
}

#[test]
fn an_export_in_either_format_copies_a_table_with_its_indexes_and_settings() {
    check_with_two_clusters("copies.exports", 1, 3);
}

#[test]
fn a_backup_restores_a_table_elsewhere_under_another_name_and_in_place() {
    check_with_two_clusters("copies.backups", 3, 1);
}

#[test]
fn an_export_of_aws_is_imported_only_if_it_is_whole() {
    check("copies.from_aws", 1, &[], no_files);
}

#[test]
fn hot_keys_are_counted_once_at_whichever_node_they_arrive() {
    check("insight.hot_keys", 4, &[], no_files);
}

#[test]
fn a_hot_key_is_shown_only_to_a_role_that_could_list_it() {
    check("insight.rights", 1, &["--tls", "--set=tls.client_auth=token", "--set=tls.tokens_dir=$FILES"], |dir| {
        for role in ["read", "list", "backup"] {
            fs::write(dir.join(role), format!("{role}-token-0123456789")).unwrap();
        }
    });
}

#[test]
fn a_request_explains_itself_and_a_slow_one_is_logged_without_its_key() {
    check("insight.timelines", 4, &["--set=log.slow_request_ms=1"], no_files);
}

#[test]
fn the_bench_counts_stale_reads_and_finds_none_in_overlapping_quorums() {
    check_with_two_clusters("insight.staleness", 3, 1);
}

#[test]
fn the_console_shows_a_node_die_its_hints_pile_up_and_the_ring_grow() {
    check("console.cluster", 4, &[], no_files);
}

#[test]
fn the_console_merges_siblings_pages_through_items_edits_them_exactly_and_runs_no_stored_script() {
    check("console.data", 3, &[], no_files);
}

#[test]
fn the_console_opens_a_hot_key_of_any_type() {
    check("console.hot_keys", 1, &[], no_files);
}

#[test]
fn the_console_and_the_commands_say_that_a_table_lacks_partitions() {
    check("console.outage", 2, &["--replication=1"], no_files);
}

#[test]
fn the_console_names_a_sick_node_with_the_evidence() {
    check("console.sick_node", 3, &["--set=gossip.down_after_ms=60000"], no_files);
}

#[test]
fn the_console_needs_its_token_and_its_origin_and_writes_only_if_asked() {
    check("console.guards", 1, &[KEYS, &["--tls"]].concat(), no_files);
}

#[test]
fn http_serves_each_kind_of_bucket_as_its_openapi_file_says_and_refuses_bad_input() {
    check("http_api.calls", 3, &[], no_files);
}

#[test]
fn both_versions_of_http_have_the_tokens_certificates_and_roles_of_grpc() {
    check("http_api.roles", 1, &["--tls", "--set=tls.client_auth=token", "--set=tls.tokens_dir=$FILES"], |dir| {
        for role in ["read", "list", "client"] {
            fs::write(dir.join(role), format!("{role}-token-0123456789")).unwrap();
        }
    });
}

#[test]
fn a_slow_client_of_http_holds_memory_only_for_a_while_and_keeps_no_small_request_out() {
    let flags = ["--set=limits.http_memory_mib=2", "--set=timeouts.http_transfer_ms=6000"];
    check("http_api.slow_clients", 1, &flags, no_files);
}

#[test]
fn the_examples_for_http_and_for_types_print_what_their_pages_say() {
    check("http_api.pages", 1, &[], no_files);
}

#[test]
fn sets_maps_counters_and_carts_work_from_the_command_line_and_at_any_node() {
    check("typed.commands", 4, &[], no_files);
}

#[test]
fn updates_that_never_met_are_merged_beyond_all_limits_and_survive_backups_and_exports() {
    check("typed.apart", 2, &["--set=limits.entries_max=2", "--set=limits.value_bytes=100"], no_files);
}
