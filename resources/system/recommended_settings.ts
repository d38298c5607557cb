// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The values that the configuration key `defaults` selects. Each is off without that key, because
 * it could disturb an existing server. None may change a running machine by being turned on.
 *
 * @module
 */

/** The release whose defaults a new installation gets. */
export const LATEST_DEFAULTS = "0.6";

/** The sets of defaults, oldest first. Each includes the earlier ones; a released set never changes. */
export const DEFAULTS_RELEASES = ["none", "0.5", LATEST_DEFAULTS] as const;

export type DefaultsRelease = typeof DEFAULTS_RELEASES[number];

/** A key of the server configuration. It counts as on if it has any value but false or empty. */
export interface RecommendedSetting {
  readonly key: string;
  readonly value: boolean | number | string;
  readonly since: DefaultsRelease;
  /** One sentence about what the setting does. */
  readonly effect: string;
  /** Whether a server has a use for the setting, judged by the other keys in its file. */
  readonly appliesTo?: (valueOf: (key: string) => unknown) => boolean;
}

/** All recommended settings. */
export const RECOMMENDED_SETTINGS: readonly RecommendedSetting[] = [{
  key: "risks.requireAcknowledgement",
  value: true,
  since: "0.5",
  effect: "A change that may strand a machine or destroy data waits for an acknowledgement.",
}, {
  key: "risks.confirmDisruptions",
  value: true,
  since: "0.5",
  effect: "On a terminal, every command asks before it reboots a machine or deletes data.",
}, {
  key: "risks.deletionProtection",
  value: true,
  since: "0.5",
  effect: 'A cluster can be deleted only after "batuta ctl cluster set --deletion-protection off".',
}, {
  key: "risks.canaryReboots",
  value: true,
  since: "0.5",
  effect: "One machine is rebooted to test a change that shows only at the next boot.",
}, {
  key: "risks.canaryDrains",
  value: true,
  since: "0.5",
  effect: "Stateless replicas leave the machine that tests a configuration change.",
}, {
  key: "risks.keepReplicas",
  value: true,
  since: "0.6",
  effect: "A rollout keeps a ready replica of each workload, and stops if a replacement fails.",
}, {
  key: "risks.automaticRollback",
  value: true,
  since: "0.5",
  effect: "A machine that a config patch has broken gets its earlier patches back.",
}, {
  key: "risks.automaticDefragmentation",
  value: true,
  since: "0.5",
  effect: "The etcd of a cluster is defragmented when that frees enough, or when it is full.",
}, {
  key: "risks.strictDisruptions",
  value: true,
  since: "0.5",
  effect: "One machine of a cluster is down at a time, and every reboot is preceded by a drain.",
}, {
  key: "risks.confirmDiskOverwrite",
  value: true,
  since: "0.5",
  effect: "An installation over an old operating system waits for an acknowledgement.",
}, {
  key: "risks.confirmRestrictedPorts",
  value: true,
  since: "0.6",
  effect: "A firewall that restricts a port of a workload or a Service needs an acknowledgement.",
}, {
  key: "risks.confirmUnrecognizedDisks",
  value: true,
  since: "0.6",
  effect: "If a machine has disks with data, its install disk must be selected or acknowledged.",
}, {
  key: "risks.automaticPresets",
  value: true,
  since: "0.6",
  effect: "A machine goes down only while Rook Ceph, Longhorn and CloudNativePG are redundant.",
}, {
  key: "risks.confirmUntestedChanges",
  value: true,
  since: "0.5",
  effect: "A change that no probe pod could test waits for an acknowledgement.",
}, {
  key: "risks.strictSettings",
  value: true,
  since: "0.5",
  effect:
    "A misspelled cluster setting is refused, and a file that drops one needs an acknowledgement.",
}, {
  key: "risks.rolloutWaves",
  value: true,
  since: "0.5",
  effect: "A change that needs no reboot reaches one worker first, then the others in waves.",
}, {
  key: "risks.parallelKubeletUpgrades",
  value: true,
  since: "0.6",
  effect: "A Kubernetes upgrade reaches one worker first, then the others by their set's strategy.",
}, {
  key: "risks.stagedGitUpgrades",
  value: true,
  since: "0.5",
  effect: "Newer versions in a git source reach one cluster first, then the others in waves.",
}, {
  key: "risks.bootWithoutServer",
  value: true,
  since: "0.5",
  effect: "A new cluster boots without the server and without a time server.",
}, {
  key: "machineStore.encrypt",
  value: true,
  since: "0.5",
  effect: "The state key encrypts new events and kernel logs, which may contain secrets.",
  appliesTo: (valueOf) => valueOf("state.kind") !== "memory",
}, {
  key: "kubernetesReleases.discover",
  value: true,
  since: "0.5",
  effect: "New Kubernetes releases are offered when the registry has their images.",
  appliesTo: (valueOf) => valueOf("registry.offline") !== true,
}, {
  key: "etcdBackup.defaultInterval",
  value: "6h",
  since: "0.5",
  effect: "The etcd of every cluster without a schedule of its own is backed up this often.",
}, {
  key: "etcdBackup.preferS3",
  value: true,
  since: "0.5",
  effect: "Backups go to a bucket instead of etcdBackup.folder as soon as one is set.",
  appliesTo: (valueOf) => valueOf("etcdBackup.folder") !== undefined,
}, {
  key: "serverBackup.interval",
  value: "1h",
  since: "0.5",
  effect: "The server backs up its own state, configuration and keys this often.",
}];
