//! How long the nodes may take to recover after all faults are repaired.

use std::time::Duration;

use quorate_node_platform::Platform as _;

use super::Sim;
use super::host::HostInstant;
use super::world::World;

/// How long a node may take to decide again, while every host is a member.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a node waits for the response to the largest append: about 5 MiB, at 128 KiB a second.
const LARGE_APPEND_TIMEOUT: Duration = Duration::from_secs(40);
/// A node may have to receive snapshots of this size together: the one that was on its way, and the newest.
const SNAPSHOT_BYTES_MAX: usize = 64 << 10;
/// How long a piece of a snapshot takes to be sent to a slow disk.
const SNAPSHOT_PIECE_TIME: Duration = Duration::from_millis(25);

/// The beginning of a recovery.
#[derive(Clone, Copy)]
pub struct Recovery {
    pub started: HostInstant,
    snapshot_pieces: usize,
}

impl Recovery {
    pub fn begin(world: &World) -> Self {
        Self { started: Sim::now(), snapshot_pieces: snapshot_pieces(world) }
    }

    /// A host that crashed may have lost an append or a piece of a snapshot, whose sender waits for as long as so many bytes take.
    /// In worlds with tiny pieces, even a small snapshot takes seconds, so each piece that a disk writes extends the deadline.
    pub fn is_overdue(self, world: &World) -> bool {
        let config = world.config();
        let pieces_max = SNAPSHOT_BYTES_MAX / config.tuning.snapshot_piece_bytes;
        let pieces = u32::try_from(pieces_max.min(snapshot_pieces(world) - self.snapshot_pieces)).unwrap();
        let lost = if config.is_large { LARGE_APPEND_TIMEOUT } else { Duration::ZERO };
        Sim::now() - self.started > RECOVERY_TIMEOUT + lost + SNAPSHOT_PIECE_TIME * pieces
    }
}

fn snapshot_pieces(world: &World) -> usize {
    (0..world.config().hosts()).map(|host| world.disk(host).snapshot_pieces()).sum()
}
