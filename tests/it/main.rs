//! The integration tests: one binary, a module a subject.
#![cfg_attr(
    not(feature = "all-tests"),
    allow(dead_code, reason = "the slow tests are plain functions without that feature")
)]

mod application_pods;
mod assess;
mod cache;
mod calibration;
mod cli;
mod client;
#[cfg(target_os = "linux")]
mod conformance;
mod deadlock;
mod corpus;
#[cfg(feature = "planted")]
mod detection;
mod determinism;
mod docs;
mod elsewhere;
mod engines;
mod enumeration;
mod examples;
mod executables;
mod explained;
mod fluid;
mod front_door;
mod hunts;
mod journal;
mod kube_api;
mod kube_control;
mod kube_rules;
mod kube_scheduler;
mod kubelet;
#[cfg(target_os = "linux")]
mod live;
mod log_store;
mod masters;
mod object_store;
mod outputs;
mod pending_pods;
mod platforms;
#[cfg(target_os = "linux")]
mod prompt;
mod raft_appends;
mod reasons;
mod relay;
mod restores;
mod scenario_in_rust;
#[cfg(target_os = "linux")]
mod screens;
mod seam;
#[cfg(target_os = "linux")]
mod serve;
mod shared_journal;
mod single_faults;
mod single_master;
mod stores;
mod tidy;
mod under_store;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod upstream;
mod wide;
mod worker;
mod zookeeper;
