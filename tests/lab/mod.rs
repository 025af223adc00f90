//! Tests on five real hosts, over SSH. `../support/lab/` provides the hosts.

mod address_change;
mod alerts;
mod another_network;
mod apps;
mod architectures;
mod bench;
mod cassandra;
mod class_archive;
mod clients;
mod confirmation;
mod connect;
mod connections;
mod custom_service;
mod dashboard;
mod dashboard_service;
mod deploy;
mod destroy;
mod drill;
mod examples;
mod firewall;
mod floating_address;
mod foreign_files;
mod full_disk;
mod getting_started;
mod hadoop;
mod host_faults;
mod host_off;
mod interruptions;
mod jobs;
mod killed_runs;
mod kraft;
mod kraft_changes;
mod lifecycle;
mod lost_data;
mod maintain;
mod migrate;
mod package_relay;
mod persistent_connections;
mod postgresql;
mod readme;
mod reassignment;
mod releases;
mod removal;
mod removed_host;
mod replace;
mod replace_with;
mod roll;
mod scale;
mod security;
mod service_guide;
mod small_stacks;
mod strangers;
mod sudo;
mod unreachable_hosts;
mod upgrade;
mod weather;

use crate::support::lab::Lab;

type LabTest = fn(&mut Lab);

/// The tests in the order in which they run. Those that can share a cluster follow each other.
pub const TESTS: &[(&str, LabTest)] = named_tests![
    unreachable_hosts::unknown_and_changed_host_keys_are_refused,
    connections::steps_over_ssh_behave_as_on_fake_hosts,
    unreachable_hosts::nothing_changes_without_a_majority_of_hosts,
    unreachable_hosts::a_host_that_is_off_is_deployed_when_it_returns,
    foreign_files::other_installations_are_named_and_left_alone,
    foreign_files::a_second_cluster_needs_a_prefix,
    persistent_connections::connections_are_reused_between_runs,
    confirmation::a_plan_is_checked_again_after_a_long_prompt,
    host_faults::a_port_in_use_is_named_before_any_change,
    firewall::blocked_ports_are_named_before_any_change,
    sudo::sudo_may_be_denied_or_ask_for_a_password,
    sudo::each_command_asks_once_and_none_once_the_password_is_stored,
    sudo::prompts_and_errors_are_the_same_with_sudo_rs,
    sudo::kafka_is_operated_with_sudo_rs_and_rust_coreutils,
    custom_service::a_users_service_is_deployed_changed_and_removed,
    floating_address::the_address_moves_when_its_host_fails,
    postgresql::no_commit_is_lost_through_failover_roll_and_scale,
    removal::postgresql_and_haproxy_come_and_go_while_kafka_loses_nothing,
    removal::hbase_finds_its_tables_in_hdfs_again_until_they_are_deleted,
    removal::a_secured_kafka_is_deleted_with_its_nodes_and_begins_anew,
    bench::bench_names_each_prepared_bottleneck,
    package_relay::a_package_is_sent_once_despite_faults,
    kraft::a_kraft_cluster_is_rolled_and_survives_a_lost_host,
    kraft::a_topic_is_changed_after_the_active_controller_has_vanished,
    kraft_changes::controllers_are_added_and_removed_under_load,
    address_change::kraft_3_follows_a_new_address,
    address_change::kraft_4_follows_a_new_address,
    address_change::zookeeper_follows_a_new_address,
    another_network::kraft_keeps_its_messages_when_names_are_lost,
    another_network::kraft_3_keeps_its_messages,
    another_network::kraft_4_keeps_its_messages,
    another_network::zookeeper_keeps_its_messages,
    another_network::hdfs_and_postgresql_keep_their_data,
    another_network::a_cluster_that_was_powered_off_returns_by_itself,
    host_off::commands_answer_and_a_dead_card_is_replaced_with_zookeeper,
    host_off::commands_answer_and_a_dead_card_is_replaced_with_kraft,
    kraft_changes::kraft_is_upgraded_from_3_to_4_under_load,
    replace_with::another_host_replaces_a_dead_kraft_controller,
    replace_with::another_host_replaces_a_dead_zookeeper_server,
    deploy::a_first_deploy_is_verified_and_a_second_changes_nothing,
    connections::another_machine_finds_nothing_to_do,
    connections::hosts_are_reached_through_a_jump_host,
    clients::kcat_reaches_every_leader_through_every_broker,
    dashboard::every_page_shows_the_cluster,
    dashboard::outages_are_named_and_clear_by_themselves,
    dashboard::an_action_waits_for_confirmation,
    dashboard::the_console_manages_a_topic_and_a_group,
    dashboard::actions_scale_rebalance_and_replace,
    roll::brokers_restart_one_at_a_time_and_the_controller_last,
    class_archive::a_stop_does_not_wait_for_the_archive,
    class_archive::a_stale_or_damaged_archive_only_costs_time,
    host_faults::a_bad_setting_stops_the_roll_at_the_first_broker,
    lost_data::nothing_starts_on_an_empty_data_folder_by_itself,
    replace::a_dead_host_is_restored_under_load,
    maintain::all_hosts_are_rebooted_under_load,
    drill::drills_lose_no_message_and_leave_nothing_behind,
    reassignment::a_reassignment_is_cancelled_and_undone,
    reassignment::an_interrupted_rise_of_replicas_still_raises_min_isr,
    destroy::data_that_is_kept_returns_with_the_next_deploy,
    destroy::destroy_leaves_nothing_behind,
    removed_host::a_host_that_left_the_inventory_is_drained,
    scale::a_cluster_grows_and_shrinks_under_load,
    scale::produce_and_consume_find_a_new_broker,
    scale::zookeeper_shrinks_to_one_server_under_load,
    readme::deploy_status_and_scale_work_as_shown,
    examples::the_minimal_example_grows_and_survives_a_drill,
    upgrade::zookeeper_and_kafka_are_upgraded_under_load,
    migrate::dead_cards_are_replaced_during_a_migration,
    migrate::kafka_moves_to_kraft_and_back_under_load,
    alerts::each_alert_fires_and_ends_on_a_real_fault,
    dashboard_service::the_dashboard_outlives_its_host_and_alerts_once,
    lifecycle::no_message_is_lost_through_scale_upgrade_and_migration,
    service_guide::the_service_of_the_guide_is_deployed_and_changed,
    security::phases::security_is_switched_with_zookeeper,
    security::phases::security_is_switched_on_kraft_3,
    security::phases::security_is_switched_on_combined_kraft_3,
    security::phases::security_is_switched_on_kraft_4,
    security::phases::security_is_switched_on_combined_kraft_4,
    security::closed::only_users_get_in_and_no_secret_leaks,
    security::closed::commands_work_and_a_password_is_rotated_under_load,
    security::renewal::certificates_are_renewed_with_zookeeper,
    security::renewal::certificates_are_renewed_on_kraft,
    security::renewal::expired_certificates_are_named_and_replaced,
    security::other_services::postgresql_cassandra_and_haproxy_get_tls,
    security::operations::security_holds_through_replace_migrate_and_upgrade,
    security::stack::hadoop_and_flink_work_beside_a_secured_kafka,
    security::stack::a_spark_job_logs_in_to_kafka,
    security::dashboard::the_dashboard_has_only_the_rights_that_it_needs,
    cassandra::no_row_is_lost_through_faults_roll_and_scale,
    jobs::flink::a_job_writes_exactly_once_through_faults,
    jobs::flink::a_job_survives_upgrade_scale_and_replace,
    jobs::spark::a_job_loses_no_record_through_faults,
    jobs::spark::a_job_survives_upgrade_scale_and_replace,
    hadoop::the_whole_stack_is_deployed_despite_kills,
    hadoop::hbase_is_rolled_under_load,
    hadoop::the_stack_is_scaled_and_a_host_replaced,
    hadoop::the_stack_survives_a_lost_host,
    host_faults::a_damaged_package_is_sent_again,
    full_disk::a_full_disk_stops_only_its_own_host,
    full_disk::a_broker_recovers_from_a_full_data_disk,
    connections::a_second_deploy_is_told_who_holds_the_lock,
    interruptions::an_upload_resumes_after_a_cut_link,
    interruptions::ctrl_c_finishes_the_current_step,
    interruptions::a_first_deploy_continues_after_kills,
    interruptions::a_roll_continues_after_kills,
    killed_runs::a_roll_continues_after_a_kill,
    killed_runs::a_reassignment_continues_after_a_kill,
    killed_runs::scaling_zookeeper_continues_after_a_kill,
    killed_runs::an_upgrade_continues_after_a_kill,
    killed_runs::a_replacement_continues_after_a_kill,
    connect::bad_input::each_fault_is_named_and_the_rest_keeps_running,
    connect::no_code::an_api_ends_in_a_table_and_a_moving_chart,
    connect::no_code::an_api_ends_in_a_table_and_a_moving_chart_with_security,
    connect::faults::a_table_gets_each_message_once,
    connect::faults::the_only_database_is_lost_and_restored,
    connect::debezium::the_changes_of_a_table_reach_a_topic,
    small_stacks::kafka_spark_and_postgresql_share_a_host_and_postgresql_grows,
    small_stacks::flink_and_grafana_need_no_other_service,
    getting_started::the_page_for_boards_prints_what_it_shows,
    getting_started::a_bare_host_installs_the_release_and_operates_a_cluster,
    apps::routes::routes_behave_like_a_reverse_proxy,
    apps::clients::databases_and_kafka_streams_work_with_security,
    jobs::flink::a_job_writes_to_postgresql_with_its_own_jars,
    weather::the_weather_example_survives_dead_hosts_and_a_restore,
    architectures::arm64_and_armhf_hosts_are_deployed_rolled_and_scaled,
    releases::services_run_on_mixed_hosts_or_are_refused_before_any_change,
    strangers::all_services::engines_refuse_strangers_and_other_sites,
    strangers::all_services::stores_refuse_strangers_and_ask_for_logins,
    strangers::earlier_version::a_running_cluster_is_hardened_in_one_roll,
    strangers::firewall::only_allowed_clients_connect_while_the_cluster_changes,
    strangers::firewall::sdtd_works_through_ssh_and_follows_new_addresses,
    strangers::links::nothing_outside_is_read_or_changed,
];
