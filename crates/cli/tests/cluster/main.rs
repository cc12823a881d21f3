//! The program as its users meet it: separate processes, real disks and sockets, real clients.

// Nothing of a test can be reached from outside it.
#![allow(unreachable_pub)]

mod account_limits;
mod addresses;
mod aws;
mod backups;
mod bad_input;
mod bucket_settings;
mod console;
mod damaged_copies;
mod demo;
mod dev;
mod disk;
mod disks;
mod doctor;
mod encrypted;
mod erasure;
mod etcd_clients;
mod etcd_programs;
mod etcdctl;
mod etcdctl_same;
mod exporting;
mod faults;
mod file_commands;
#[path = "../../../client/examples/first_steps.rs"]
#[allow(dead_code)]
mod first_steps;
mod full;
mod growing_files;
mod hostile;
mod images;
mod importing;
mod increments;
mod job_modules;
mod jobs;
mod keeping_whole;
mod keyspace_users;
mod keyspaces;
mod kms;
mod kubernetes;
mod leases;
mod local_cluster;
mod logs;
mod membership;
mod metrics;
mod minio;
mod mistakes;
mod mount;
mod moving;
mod namespace_groups;
mod notifications;
mod packaging;
mod packing;
mod placement;
mod planned;
mod python_jobs;
mod readme;
mod recovery;
mod released;
mod s3_clients;
mod services;
mod services_compiling;
mod services_liveness;
mod services_orders;
mod services_page;
mod services_unchanged;
mod single_node;
mod slow;
mod standby;
mod surface;
mod survival;
mod tables;
mod torture;
mod watching;
mod wrong_clocks;
