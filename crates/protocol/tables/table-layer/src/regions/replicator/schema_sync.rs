//! The replicator's talk about definitions: with its own cluster, and with each other region.

use std::collections::BTreeMap;

use super::{Replicator, Route, Settings, State, SurveyedClock, UNREADABLE, followed::Followed};
use crate::regions::{
    Event, StoredLowWatermarks,
    calls::{Found, GlobalName, Heartbeat, Json, LinkCall, LocalCall, Reply, Survey},
    records::{FlowReport, LinkReport, Relay, Site},
};

impl Replicator<'_> {
    /// Reports to the cluster, and learns its tables. The other loops have nothing to do until it has adopted a
    /// survey. It returns when another replicator has taken over.
    pub(super) async fn survey(&self) {
        let mut problem = Some(String::new());
        let mut stands_by = false;
        loop {
            let site = Json(self.site());
            let is_first = self.state.lock().id.is_none();
            let result = self.local::<Json<Survey>>(Route::Any, LocalCall::Survey { site, is_first }).await;
            if let Ok(Json(survey)) = &result
                && survey.site.excludes(&self.site(), survey.now_us / 1000)
            {
                if !is_first {
                    return;
                }
                if !std::mem::replace(&mut stands_by, true) {
                    self.around
                        .tell("Another replicator works. This one takes over when that is silent, or loses a link.");
                }
                self.stand_by(survey);
                self.around.sleep(self.settings.tick_ms).await;
                continue;
            }
            let now = result.map(|Json(survey)| self.adopt(survey)).err();
            if now != problem {
                let working = || format!("This cluster is the region {}.", self.settings.region);
                self.around.tell(&now.as_ref().map_or_else(working, |why| format!("This cluster fails: {why}")));
            }
            problem = now;
            let events = self.state.lock().events();
            for (table, event, why) in events {
                let name = table.0.clone();
                let is_restart = matches!(event, Event::Restart(_));
                if self.decide(table, event).await {
                    let then = if is_restart { ", so all regions copy it again" } else { "" };
                    self.around.tell(&format!("Table {name}: {why}{then}."));
                }
            }
            self.around.sleep(self.settings.tick_ms).await;
        }
    }

    /// After a failure, the cause of the event is found again.
    async fn decide(&self, table: GlobalName, event: Event) -> bool {
        self.local::<bool>(Route::Any, LocalCall::Decide { table, event: Json(event) }).await.is_ok()
    }

    fn site(&self) -> Site {
        let now_ms = self.around.now_ms();
        let state = self.state.lock();
        let cluster_ms = state.cluster_ms(now_ms);
        let mut links = state.links.clone();
        for region in state.tables.values().flat_map(|table| table.flows.keys()) {
            let problem = Some(format!("this region has no link to {region}: add one, or remove the region by force"));
            links.entry(region.clone()).or_insert(LinkReport { region: region.clone(), problem, ..Default::default() });
        }
        for (region, link) in &mut links {
            let checked = |report: FlowReport| FlowReport {
                check: state.checks.get(&(region.clone(), report.id)).cloned(),
                ..report
            };
            link.tables = state
                .tables
                .values()
                .filter_map(|table| table.report(region, cluster_ms, now_ms))
                .map(checked)
                .collect();
            link.tables.sort_by(|one, next| one.table.cmp(&next.table));
            link.expires_ms = self.around.expires_ms(region);
        }
        let Settings { region, process, .. } = self.settings;
        Site { region: region.clone(), id: 0, seen_ms: 0, links: links.into_values().collect(), process: *process }
    }

    /// Takes what a heartbeat needs: the other regions' certificates, and the cluster's time.
    fn prepare_links(&self, survey: &Survey) {
        for peer in &survey.peers {
            peer.certificates.iter().for_each(|pem| self.around.on_certificates(&peer.region, pem));
        }
        let at_ms = self.around.now_ms();
        self.state.lock().clock =
            SurveyedClock { cluster_us: survey.now_us, closed_timestamp_us: survey.closed_timestamp_us, at_ms };
    }

    fn stand_by(&self, survey: &Survey) {
        self.prepare_links(survey);
        let has_dead_link = survey.site.links.iter().any(|link| link.is_dead(survey.now_us / 1000));
        self.state.lock().probing_as = has_dead_link.then_some(survey.site.id);
    }

    fn adopt(&self, survey: Survey) {
        self.prepare_links(&survey);
        let now_ms = self.around.now_ms();
        let state = &mut *self.state.lock();
        if state.id.replace(survey.site.id).is_none() {
            state.inherit(survey.site.clone());
        }
        state.peers = survey.peers;
        let mut before = std::mem::take(&mut state.tables);
        for table in survey.tables {
            let id = (table.id, table.global.membership.generation());
            let mut followed = match before.remove(&id) {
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
            followed.hear_low_watermarks(&StoredLowWatermarks::heard(&state.peers, &followed.table.global.membership));
            state.tables.insert(id, followed);
        }
        let mut known = std::mem::take(&mut state.relays);
        state.relays.extend(
            survey.relays.into_iter().map(|relay| (relay.number, known.remove(&relay.number).unwrap_or(Some(relay)))),
        );
    }

    /// Tells a region this one's tables, and learns whether the link works.
    pub(super) async fn send_heartbeat(&self, region: &str) {
        // The tables go only to a cluster that has shown the right name.
        let mut is_right = false;
        loop {
            if let Some((ids, heartbeat)) = self.heartbeat(region, is_right) {
                let began_ms = self.around.now_ms();
                let reply = self.remote(region, LinkCall::Heartbeat(Json(heartbeat))).await;
                let reply = reply.and_then(|Json(json)| Reply::read(&json).ok_or_else(|| UNREADABLE.to_owned()));
                let found = self.on_reply(region, reply, began_ms);
                is_right = found.is_some();
                let mut found = BTreeMap::from_iter(ids.into_iter().zip(found.unwrap_or_default()));
                let mut events = Vec::new();
                for (id, table) in &mut self.state.lock().tables {
                    events.extend(table.on_found(region, found.remove(id)).map(|event| (table.name(), event)));
                }
                for (table, event) in events {
                    self.decide(table, event).await;
                }
                self.has_news[region].iter().for_each(|lane| lane.raise());
            }
            self.around.sleep(self.settings.tick_ms).await;
        }
    }

    fn heartbeat(&self, region: &str, has_tables: bool) -> Option<(Vec<super::FollowedId>, Heartbeat)> {
        let certificates = self.around.certificates();
        let state = self.state.lock();
        let id = state.id.or(state.probing_as)?;
        // A standby follows no table. Its empty list would tell the other region that none is shared.
        let has_tables = has_tables && state.id.is_some();
        let round_ms = self.round_ms(&state);
        let shared = state
            .tables
            .iter()
            .filter(|_| has_tables)
            .filter_map(|(id, followed)| Some((*id, followed.shared_with(region, round_ms)?)));
        let (ids, tables) = shared.unzip();
        let links = self.settings.links.keys().cloned().collect();
        let tables = has_tables.then_some(tables);
        Some((ids, Heartbeat { from: (self.settings.region.clone(), id), links, tables, certificates }))
    }

    fn on_reply(&self, region: &str, reply: Result<Reply, String>, began_ms: u64) -> Option<Vec<Found>> {
        let now_ms = self.around.now_ms();
        let state = &mut *self.state.lock();
        let own_id = state.id;
        let cluster_ms = state.cluster_ms(now_ms);
        let link = state.links.get_mut(region)?;
        let found = reply.and_then(|Reply { from: (name, id), now_us, tables }| match &link.endpoint {
            endpoint if name == self.settings.region && Some(id) == own_id => {
                Err(format!("{endpoint} leads to this cluster itself: nothing was sent; give the endpoint of {region}"))
            }
            endpoint if name == self.settings.region => Err(format!(
                "the cluster at {endpoint} calls itself {name} too: nothing was sent; give each cluster its own name"
            )),
            endpoint if name != region => Err(format!(
                "{endpoint} leads to the region {name}, not to {region}: nothing was sent; correct the link"
            )),
            _ => {
                state.clocks_us.insert(region.to_owned(), now_us);
                link.id = Some(id);
                link.round_trip_ms = now_ms - began_ms;
                link.skew_ms = (now_us / 1000 + link.round_trip_ms / 2) as i64 - cluster_ms as i64;
                tables.inspect(|_| link.heard_ms = cluster_ms)
            }
        });
        let problem = found.as_ref().err().cloned();
        match &problem {
            _ if problem == link.problem => {}
            Some(why) => self.around.tell(&format!("The link to {region} fails: {why}")),
            None => self.around.tell(&format!("The link to {region} works.")),
        }
        link.problem = problem;
        found.ok()
    }

    /// Passes the API's calls on to a region, each at most once.
    pub(super) async fn relay(&self, region: &str) {
        loop {
            let next =
                self.state.lock().relays.values_mut().find_map(|its| its.take_if(|relay| relay.region == region));
            let Some(relay) = next else {
                self.idle().await;
                continue;
            };
            let response = self.remote(region, LinkCall::Relay(Json(relay.clone()))).await;
            let failed = |why| Err(("ServiceUnavailable".to_owned(), format!("the link to {region} fails: {why}")));
            let relay = Relay { response: Some(response.unwrap_or_else(failed)), ..relay };
            // The caller gives up by itself.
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
        for LinkReport { region, endpoint, id, heard_ms, tables, .. } in site.links {
            if let Some(link) = self.links.get_mut(&region).filter(|link| link.endpoint == endpoint) {
                // A standby may have tried the link itself.
                link.id = link.id.or(id);
                link.heard_ms = link.heard_ms.max(heard_ms);
            }
            self.checks
                .extend(tables.into_iter().filter_map(|report| Some(((region.clone(), report.id), report.check?))));
        }
    }
}
