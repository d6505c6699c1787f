//! Tests the decisions about scheduled backups, drills and restores.

use dynamo_operator_planner::backups::{
    DrillStep, DrillView, RestoreJob, RestoreStep, Run, STALE_S, Timing, drill, restore, schedule,
};

const NEW: Timing = Timing { created_s: 100, immediate: false, restored_s: None, latest_s: Some(60), last_run_s: None };

#[test]
fn a_new_schedule_waits_for_its_first_time_unless_it_is_immediate() {
    assert_eq!(NEW.due(), None);
    assert_eq!(Timing { immediate: true, ..NEW }.due(), Some(100));
    assert_eq!(Timing { immediate: true, last_run_s: Some(100), ..NEW }.due(), None);
}

#[test]
fn one_run_makes_up_for_all_missed_times_and_a_clock_that_goes_back_repeats_none() {
    let due = |latest_s, last_run_s| Timing { latest_s: Some(latest_s), last_run_s: Some(last_run_s), ..NEW }.due();
    assert_eq!([due(6000, 120), due(6000, 6000), due(5940, 6000)], [Some(6000), None, None]);
}

#[test]
fn backups_of_a_schedule_do_not_overlap() {
    let start = |run| schedule(Some(120), &[run], 3).start;
    assert_eq!([Run::Active, Run::Outdated, Run::Failed].map(start), [None, None, Some(120)]);
}

#[test]
fn failures_do_not_displace_the_last_complete_backup_from_the_history() {
    let runs = [Run::Active, Run::Failed, Run::Failed, Run::Completed, Run::Completed];
    assert_eq!(schedule(None, &runs, 1).delete, [4, 2]);
}

#[test]
fn a_drill_s_cluster_is_removed_after_its_result_is_recorded() {
    let running = DrillView { scheduled_s: 60, deadline_s: Some(200), restored: None, behind_s: None };
    assert_eq!(drill(running, Some(0), 199), DrillStep::Wait);
    for (restored, step) in [(None, DrillStep::TimeOut), (Some(true), DrillStep::Pass), (Some(false), DrillStep::Fail)]
    {
        assert_eq!(drill(DrillView { restored, ..running }, Some(0), 200), step);
        assert_eq!(drill(DrillView { restored, ..running }, Some(60), 200), DrillStep::Remove);
    }
    assert_eq!(drill(DrillView { deadline_s: None, ..running }, None, 0), DrillStep::Remove);
}

#[test]
fn no_restore_runs_in_an_open_cluster() {
    for wanted in [true, false] {
        assert_eq!(restore(false, wanted, RestoreJob::Missing, true), RestoreStep::Skip);
        assert_eq!(restore(false, wanted, RestoreJob::Current, true), RestoreStep::Stop);
    }
}

#[test]
fn a_half_filled_cluster_stays_closed_without_a_backup_in_its_spec() {
    assert_eq!(restore(true, false, RestoreJob::Missing, true), RestoreStep::Incomplete);
}

#[test]
fn a_restored_cluster_gets_one_backup_at_once() {
    let due =
        |latest_s, last_run_s| Timing { restored_s: Some(500), latest_s: Some(latest_s), last_run_s, ..NEW }.due();
    assert_eq!([due(60, None), due(400, Some(400))], [Some(500); 2]);
    assert_eq!([due(400, Some(500)), due(600, Some(500)), due(600, Some(600))], [None, Some(600), None]);
}

#[test]
fn a_drill_that_restores_an_old_state_fails() {
    let restored = DrillView { scheduled_s: 60, deadline_s: Some(200), restored: Some(true), behind_s: None };
    let step = |behind_s| drill(DrillView { behind_s: Some(behind_s), ..restored }, None, 100);
    assert_eq!([step(STALE_S), step(STALE_S + 1)], [DrillStep::Pass, DrillStep::Stale]);
}
