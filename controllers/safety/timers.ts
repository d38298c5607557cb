// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The durations that decide whether a machine goes down, or when an operation stops waiting for it,
 * in ms. Polling intervals and the deadlines of calls stay with their code.
 *
 * @limits Taking a machine down
 * @module
 */

const MINUTE = 60_000;

/** A machine that reports a failure for this long is broken. */
export const BROKEN_MS = MINUTE;
/** An etcd member without a vote for this long is down. An election takes a few seconds. */
export const ETCD_DOWN_MS = 30_000;
/** Older evidence is read again before a destructive call. */
export const FRESH_MS = 5_000;

/** A drain that is not strict is skipped if the Kubernetes API does not answer for this long. */
export const NO_API_MS = MINUTE;
/** A canary waits at most this long for the replacements that the drain rule does not require. */
export const CANARY_DRAIN_MS = 45_000;

/** A replica has failed if it needs this much longer than its workload's known start time. */
export const REPLICA_START_MS = MINUTE;

/** A replica has this long to pull its images and attach its volumes, and at least as long to terminate. */
export const CONTAINER_CREATION_MS = 7 * MINUTE;

/** A replica on a changed node must stay ready for this long. */
export const STAYS_READY_MS = 5_000;

/** A replica whose container has restarted must stay ready for this long. */
export const RESTARTED_READY_MS = 30_000;

/** In a change of the network, a workload's last unchanged replica waits this long after its first changed one. */
export const NETWORK_PROOF_MS = 2 * MINUTE;

/** An eviction without a cordon waits at most this long for the PreferNoSchedule taints. */
export const TAINT_WAIT_MS = 10_000;

/** A change without a reboot goes on after this time if its rollout could never list the pods. */
export const UNLISTED_PODS_MS = 15_000;

/** A broken machine whose kubelet works is drained for at most this long before its reboot. */
export const CORRECTION_DRAIN_MS = 45_000;
/** After the stabilization period, a healthy node waits this long for its gate while cordoned. */
export const CORDONED_GATE_MS = 30_000;
/** The failed Job of a hook is repeated after this time. */
export const HOOK_RETRY_MS = 30_000;
/** A blocked machine keeps its rollout slot for at least this long. */
export const YIELD_MS = 30_000;
/** An upgrade that has returned its slot for another change requests none for this long. */
export const YIELDED_MS = MINUTE;
/** After its return or a failed health check, a machine may be the cause for this long. */
export const SUSPECT_MS = 60 * MINUTE;
/** How long others wait for a machine that is locked, off or refused, and control planes for a failing uncordon. */
export const SKIPPED_MS = 2 * MINUTE;

/** A machine that still runs this long after a reboot or reset call has not acted on it. */
export const CALL_IGNORED_MS = MINUTE;
/** The same for an upgrade, in which Talos may drain the node first. */
export const UPGRADE_IGNORED_MS = 5 * MINUTE;
/** A machine that was told to reboot or reset is expected to be away for up to this long. */
export const AWAY_MS = 10 * MINUTE;
/** A machine that announced a reboot for a configuration and still runs will not reboot. */
export const ANNOUNCED_REBOOT_MS = 2 * MINUTE;
/** A changed machine that did not reboot has failed the health gate after this time. */
export const FAILED_MS = 5 * MINUTE;
/** A machine that is not back after this time has failed the health gate, and needs an operator. */
export const LOST_MS = 15 * MINUTE;

/** Auto-repair gives a machine this long to accept a reboot and go down. */
export const REPAIR_REBOOT_MS = 2 * MINUTE;
/** Auto-repair gives a rebooted, ready machine at least this long to pass the health gate. */
export const REPAIR_GATE_MS = 5 * MINUTE;

/** A request to wipe data disks expires if the removal does not follow within this time. */
export const WIPE_REQUEST_MS = MINUTE;
/** A machine leaves maintenance mode within this time after it receives its configuration. */
export const TAKES_EFFECT_MS = 30_000;
/** After this time without a Talos session, a permitted reset is attempted anyway. */
export const SESSION_MS = MINUTE;
/** How long a forced removal tries to reset a connected machine. */
export const FORCED_RESET_MS = 30_000;
/** How long a removal tries to delete the Node, and a forced one to remove the etcd member. */
export const CLEAN_UP_MS = 3 * MINUTE;
/** In a cluster without health checks, a removal finishes without its reset after this time. */
export const NO_RESET_MS = 7 * 24 * 60 * MINUTE;

/** A control plane that has not joined etcd after this time no longer delays the others. */
export const JOIN_TIMEOUT_MS = 10 * MINUTE;

/** The etcd audit removes a member that has had no machine for this long; longer if it never had one. */
export const PROOF_MS = { ofRemoved: 30_000, unknown: 5 * MINUTE };
/** A joining machine may be a learner for this long before it reports its member ID. */
export const JOINING_MS = 2 * MINUTE;

/** An API server is out of the load balancer for this long before its etcd member is defragmented. */
export const DEFRAGMENT_DRAIN_MS = 5_000;
/** The server waits this long for the defragmentation of one etcd member. */
export const DEFRAGMENT_CALL_MS = 10 * MINUTE;
/** The pause between the defragmentations of two etcd members, unless etcd is full. */
export const DEFRAGMENT_PAUSE_MS = 15_000;
/** After a defragmentation, no automatic one starts for this long. */
export const DEFRAGMENT_REST_MS = 60 * MINUTE;
/** The same while etcd is full. */
export const NOSPACE_REST_MS = MINUTE;
/** The server waits this long for each member to compact a full etcd. */
export const COMPACTION_CALL_MS = 2 * MINUTE;
/** A failed compaction of a full etcd is tried again after this time. */
export const COMPACTION_RETRY_MS = 5 * MINUTE;

/** The next critical pod of an owner waits at most this long for a new one to be ready. */
export const REPLACEMENT_MS = MINUTE;
