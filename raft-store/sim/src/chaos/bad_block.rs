//! Destroys whole blocks of a log, often the last one.

use super::Chaos;
use crate::cluster::LOG_DIR;
use quorate_seams::disk::{self, Disk, Open};
use quorate_seams::{Crash, SimDisk};
use quorate_sim_hosts::pick;
use quorate_types::MemberId;
use std::io;
use std::path::Path;

impl Chaos {
    pub(super) async fn bad_block(&self) {
        let Some(id) = self.victim() else { return };
        if self.cluster.plan.members == 1 && !self.cluster.plan.faults.members {
            return self.bad_block_of_lone_member(id).await;
        }
        let can_spare = self.cluster.can_spare_one();
        let disk = {
            let mut nodes = self.cluster.nodes();
            let Some(node) = nodes.get_mut(&id) else { return };
            if node.faulty_disk || !(node.damaged || can_spare) {
                return;
            }
            node.damaged = true;
            node.disk.clone()
        };
        self.report(sync_metainfo(&disk).and_then(|()| self.destroy_block(&disk)));
        // Otherwise the page cache hides the damage from all but the scrub.
        if self.random.below(3) > 0 {
            self.crash_and_restart(id).await;
        }
    }

    /// A lone member may refuse to start. It then gets its intact disk back, so that the run goes on.
    async fn bad_block_of_lone_member(&self, id: MemberId) {
        let cluster = &self.cluster;
        if cluster.nodes()[&id].faulty_disk {
            return;
        }
        if self.random.below(2) == 0 {
            cluster.flush_state(id);
        }
        let disk = cluster.nodes()[&id].disk.clone();
        self.report(sync_metainfo(&disk));
        cluster.take_down(id, Crash::Tear);
        cluster.nodes().entry(id).and_modify(|node| {
            node.intact_disk = Some(node.disk.survivor(Crash::LoseAll, 0));
            self.report(self.destroy_block(&node.disk));
            node.disk = node.disk.survivor(Crash::LoseAll, 0);
        });
        self.crash_and_restart(id).await;
    }

    fn destroy_block(&self, disk: &SimDisk) -> io::Result<()> {
        let random = &*self.random;
        let names = disk.list(Path::new(LOG_DIR))?;
        let segments: Vec<&String> = names.iter().filter(|name| name.ends_with(".log")).collect();
        let Some(&newest) = segments.last() else { return Ok(()) };
        let is_last = random.below(2) == 0;
        let path = Path::new(LOG_DIR).join(if is_last { newest } else { pick(random, &segments) });
        let end = last_group(&disk::read(disk, &path)?);
        let within = if is_last { end } else { random.below(end + 1) };
        let size: u64 = pick(random, &[512, 4096, 4096, 16384]);
        // Zeros, or garbage.
        let mask = pick(random, &[0, u64::MAX]);
        let bytes: Vec<u8> =
            (0..size / 8).flat_map(|_| (random.next_u64() & mask).to_le_bytes()).collect();
        disk.damage_device(&path, within / size * size, &bytes)
    }

    fn report(&self, injected: io::Result<()>) {
        if let Err(error) = injected {
            self.cluster.findings.violation(format!("no block can be damaged: {error}"));
        }
    }
}

/// Does now what a member does within a second. Before that, damage can look like a torn write.
fn sync_metainfo(disk: &SimDisk) -> io::Result<()> {
    disk.open(&Path::new(LOG_DIR).join("metainfo"), Open::Write)?.sync_data()
}

/// The offset of the group header with the highest number in a segment.
fn last_group(segment: &[u8]) -> u64 {
    let headers =
        segment.chunks(64).zip((0..).step_by(64)).filter(|(it, _)| it.starts_with(b"QGRP"));
    let number = |header: &[u8]| header.get(24..)?.first_chunk().copied().map(u64::from_le_bytes);
    headers.max_by_key(|(header, _)| number(header)).map_or(0, |(_, offset)| offset)
}
