//! The replicator's exchanges about definitions: surveys of its own cluster, heartbeats to each other region, and the
//! API's relayed calls. No items travel here.

use std::collections::BTreeMap;

use dynamo_item::TableId;

use super::{FollowedId, Replicator, Route, Settings, State, SurveyedClock, UNREADABLE, followed::Followed};
use crate::regions::{
    Event, StoredLowWatermarks,
    calls::{Found, GlobalName, Heartbeat, Json, LinkCall, LocalCall, Reply, SiteIdentity, Survey},
    records::{LinkReport, Relay, Site},
};

impl Replicator<'_> {
    /// Reports to the cluster, and learns its tables. The other loops have nothing to do until it has adopted a
    /// survey. It returns when another replicator has taken over.
    pub(super) async fn survey(&self) {
        // No real problem is empty, so the first result is always logged.
        let mut problem = Some(String::new());
        let mut stands_by = false;
        loop {
            let site = Json(self.site());
            let is_first = self.state.lock().id.is_none();
            let result = self.local::<Json<Survey>>(Route::Any, LocalCall::Survey { site, is_first }).await;
            if let Ok(Json(survey)) = &result
                && survey.site.excludes(&self.site(), survey.now_us / 1000)
            {
                // A replicator that has worked starts afresh, and so forgets what it has sent.
                if !is_first {
                    return;
                }
                if !stands_by {
                    stands_by = true;
                    let sentence =
                        "Another replicator works. This one takes over when that is silent, or loses a link.";
                    self.host.log(sentence);
                }
                self.stand_by(survey);
                self.host.sleep(self.settings.tick_ms).await;
                continue;
            }

            let new_problem = match result {
                Ok(Json(survey)) => {
                    self.adopt(survey);
                    None
                }
                Err(why) => Some(why),
            };
            if new_problem != problem {
                self.host.log(&match &new_problem {
                    Some(why) => format!("This cluster fails: {why}"),
                    None => format!("This cluster is the region {}.", self.settings.region),
                });
            }
            problem = new_problem;
            self.decide_due_events().await;
            self.host.sleep(self.settings.tick_ms).await;
        }
    }

    async fn decide_due_events(&self) {
        let events = self.state.lock().events();
        for (table, event, why) in events {
            let name = table.0.clone();
            let consequence = if matches!(event, Event::Restart(_)) { ", so all regions copy it again" } else { "" };
            if self.decide(table, event).await {
                self.host.log(&format!("Table {name}: {why}{consequence}."));
            }
        }
    }

    /// Has the cluster store an event, and returns whether it did. After a failure, the event's cause is found again.
    async fn decide(&self, table: GlobalName, event: Event) -> bool {
        self.local::<bool>(Route::Any, LocalCall::Decide { table, event: Json(event) }).await.is_ok()
    }

    /// This replicator's report to its cluster.
    fn site(&self) -> Site {
        let now_ms = self.host.now_ms();
        let state = self.state.lock();
        let cluster_ms = state.cluster_ms(now_ms);
        let mut links = state.links.clone();
        // A member without a configured link gets a report too, which says so.
        for region in state.tables.values().flat_map(|table| table.flows.keys()) {
            let problem = Some(format!("this region has no link to {region}: add one, or remove the region by force"));
            links.entry(region.clone()).or_insert(LinkReport { region: region.clone(), problem, ..Default::default() });
        }
        for (region, link) in &mut links {
            link.tables = state.tables.values().filter_map(|table| table.report(region, cluster_ms, now_ms)).collect();
            for report in &mut link.tables {
                report.check = state.checks.get(&(region.clone(), report.id)).cloned();
            }
            link.tables.sort_by(|one, next| one.table.cmp(&next.table));
            link.expires_ms = self.host.expires_ms(region);
        }
        let Settings { region, process, .. } = self.settings;
        Site { region: region.clone(), id: 0, seen_ms: 0, links: links.into_values().collect(), process: *process }
    }

    /// Takes what a heartbeat needs: the other regions' certificates, and the cluster's time.
    fn prepare_links(&self, survey: &Survey) {
        for peer in &survey.peers {
            if let Some(pem) = &peer.certificates {
                self.host.on_certificates(&peer.region, pem);
            }
        }
        let at_ms = self.host.now_ms();
        self.state.lock().clock =
            SurveyedClock { cluster_us: survey.now_us, closed_timestamp_us: survey.closed_timestamp_us, at_ms };
    }

    /// A standby tries its own links only while the working replicator has a dead one.
    fn stand_by(&self, survey: &Survey) {
        self.prepare_links(survey);
        let has_dead_link = survey.site.links.iter().any(|link| link.is_dead(survey.now_us / 1000));
        self.state.lock().probing_as = has_dead_link.then_some(survey.site.id);
    }

    /// Follows the tables of a survey. A table whose generation has changed starts afresh.
    fn adopt(&self, survey: Survey) {
        self.prepare_links(&survey);
        let now_ms = self.host.now_ms();
        let state = &mut *self.state.lock();
        if state.id.replace(survey.site.id).is_none() {
            state.inherit(survey.site.clone());
        }
        state.peers = survey.peers;

        let mut previous = std::mem::take(&mut state.tables);
        for table in survey.tables {
            let id = FollowedId { table: TableId(table.id), generation: table.global.membership.generation() };
            let mut followed = match previous.remove(&id) {
                Some(mut followed) => {
                    followed.disk_age.rule = table.age_rule;
                    followed.table = table;
                    followed.on_clock(survey.closed_timestamp_us);
                    followed
                }
                None => {
                    let mut followed = Followed::new(table, survey.partitions, now_ms);
                    followed.inherit(&survey.site, survey.now_us / 1000, now_ms);
                    followed
                }
            };
            followed.merge_low_watermarks(&StoredLowWatermarks::reported_by(
                &state.peers,
                &followed.table.global.membership,
            ));
            state.tables.insert(id, followed);
        }

        let mut known = std::mem::take(&mut state.relays);
        for relay in survey.relays {
            // A relay that is begun stays so, although the survey lists it until it has its response.
            let number = relay.number;
            state.relays.insert(number, known.remove(&number).unwrap_or(Some(relay)));
        }
    }

    /// The loop that sends a region this one's tables, and learns whether the link works.
    pub(super) async fn send_heartbeat(&self, region: &str) {
        // The tables go only to a cluster that has shown the right name.
        let mut is_verified = false;
        loop {
            if let Some((ids, heartbeat)) = self.heartbeat(region, is_verified) {
                let began_ms = self.host.now_ms();
                let reply = self.remote(region, LinkCall::Heartbeat(Json(heartbeat))).await;
                let reply = reply.and_then(|Json(json)| Reply::read(&json).ok_or_else(|| UNREADABLE.to_owned()));
                let found = self.on_reply(region, reply, began_ms);
                is_verified = found.is_some();
                self.on_tables_found(region, ids.into_iter().zip(found.unwrap_or_default()).collect()).await;
            }
            self.host.sleep(self.settings.tick_ms).await;
        }
    }

    /// Passes the reply for each table on to that table, and stores the events that follow.
    async fn on_tables_found(&self, region: &str, mut found: BTreeMap<FollowedId, Found>) {
        let mut events = Vec::new();
        for (id, table) in &mut self.state.lock().tables {
            if let Some(event) = table.on_found(region, found.remove(id)) {
                events.push((table.name(), event));
            }
        }
        for (table, event) in events {
            self.decide(table, event).await;
        }
        // A flow may have become ready.
        for lane in &self.has_changes[region] {
            lane.raise();
        }
    }

    /// The next heartbeat, and the tables that it names. `None` while this replicator has nothing to say.
    fn heartbeat(&self, region: &str, has_tables: bool) -> Option<(Vec<FollowedId>, Heartbeat)> {
        let certificates = self.host.certificates();
        let state = self.state.lock();
        let id = state.id.or(state.probing_as)?;
        // A standby follows no table. Its empty list would tell the other region that none is shared.
        let has_tables = has_tables && state.id.is_some();
        let round_ms = self.round_ms(&state);
        let mut ids = Vec::new();
        let mut tables = Vec::new();
        for (id, followed) in &state.tables {
            if has_tables && let Some(shared) = followed.shared_with(region, round_ms) {
                ids.push(*id);
                tables.push(shared);
            }
        }
        let links = self.settings.links.keys().cloned().collect();
        let tables = has_tables.then_some(tables);
        let from = SiteIdentity { region: self.settings.region.clone(), id };
        Some((ids, Heartbeat { from, links, tables, certificates }))
    }

    /// Updates the link's report. Returns what the region has found for each table, or `None` if the link fails.
    fn on_reply(&self, region: &str, reply: Result<Reply, String>, began_ms: u64) -> Option<Vec<Found>> {
        let now_ms = self.host.now_ms();
        let state = &mut *self.state.lock();
        let own_id = state.id;
        let cluster_ms = state.cluster_ms(now_ms);
        let link = state.links.get_mut(region)?;
        let found = reply.and_then(|Reply { from: SiteIdentity { region: name, id }, now_us, tables }| {
            self.check_identity(link, &name, Some(id) == own_id)?;
            state.clocks_us.insert(region.to_owned(), now_us);
            link.id = Some(id);
            link.round_trip_ms = now_ms - began_ms;
            // The other region has read its clock about half a round trip ago.
            link.skew_ms = (now_us / 1000 + link.round_trip_ms / 2) as i64 - cluster_ms as i64;
            if tables.is_ok() {
                link.last_reply_ms = cluster_ms;
            }
            tables
        });

        let problem = found.as_ref().err().cloned();
        if problem != link.problem {
            self.host.log(&match &problem {
                Some(why) => format!("The link to {region} fails: {why}"),
                None => format!("The link to {region} works."),
            });
        }
        link.problem = problem;
        found.ok()
    }

    /// Fails unless the cluster that has replied under `name` is the link's region.
    fn check_identity(&self, link: &LinkReport, name: &str, is_own_cluster: bool) -> Result<(), String> {
        let LinkReport { region, endpoint, .. } = link;
        if name == self.settings.region && is_own_cluster {
            Err(format!("{endpoint} leads to this cluster itself: nothing was sent; give the endpoint of {region}"))
        } else if name == self.settings.region {
            Err(format!(
                "the cluster at {endpoint} calls itself {name} too: nothing was sent; give each cluster its own name"
            ))
        } else if name != region {
            Err(format!("{endpoint} leads to the region {name}, not to {region}: nothing was sent; correct the link"))
        } else {
            Ok(())
        }
    }

    /// Passes the API's calls on to a region, each at most once.
    pub(super) async fn relay(&self, region: &str) {
        loop {
            let next = self
                .state
                .lock()
                .relays
                .values_mut()
                .find_map(|waiting| waiting.take_if(|relay| relay.region == region));
            let Some(relay) = next else {
                self.idle().await;
                continue;
            };
            let response = self.remote(region, LinkCall::Relay(Json(relay.clone()))).await;
            let failed = |why| Err(("ServiceUnavailable".to_owned(), format!("the link to {region} fails: {why}")));
            let relay = Relay { response: Some(response.unwrap_or_else(failed)), ..relay };
            // If this fails, the caller gives up by itself.
            self.local::<bool>(Route::Any, LocalCall::Response(Json(relay))).await.ok();
        }
    }
}

impl State {
    /// What this region has to decide now, each with its reason.
    fn events(&self) -> Vec<(GlobalName, Event, &'static str)> {
        let due = |table: &Followed| table.event(&self.peers).map(|(event, why)| (table.name(), event, why));
        self.tables.values().filter_map(due).collect()
    }

    /// Takes over what only the reports of earlier replicators have.
    fn inherit(&mut self, site: Site) {
        for LinkReport { region, endpoint, id, last_reply_ms, tables, .. } in site.links {
            if let Some(link) = self.links.get_mut(&region).filter(|link| link.endpoint == endpoint) {
                // A standby may have tried the link itself.
                link.id = link.id.or(id);
                link.last_reply_ms = link.last_reply_ms.max(last_reply_ms);
            }
            for report in tables {
                if let Some(check) = report.check {
                    self.checks.insert((region.clone(), report.id), check);
                }
            }
        }
    }
}
