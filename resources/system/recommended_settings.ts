// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The safer settings that are off by default, because they could disturb an existing server.
 * `batuta init` turns on each of them, and `batuta ctl doctor` reports each that a server lacks.
 *
 * @module
 */

/** A key of the server configuration. It counts as on if it has any value but false or empty. */
export interface RecommendedSetting {
  readonly key: string;
  readonly value: boolean | number | string;
  /** One sentence about what the setting does. */
  readonly effect: string;
  /** A server with `registry.offline` does not need it. */
  readonly needsInternet?: true;
  /** A server whose state is in memory has no key, and refuses the setting. */
  readonly needsStateKey?: true;
}

/** All recommended settings. */
export const RECOMMENDED_SETTINGS: readonly RecommendedSetting[] = [{
  key: "risks.requireAcknowledgement",
  value: true,
  effect: "A change that may strand a machine or destroy data waits for an acknowledgement.",
}, {
  key: "risks.confirmDisruptions",
  value: true,
  effect: "On a terminal, every command asks before it reboots a machine or deletes data.",
}, {
  key: "risks.deletionProtection",
  value: true,
  effect: 'A cluster can be deleted only after "batuta ctl cluster set --deletion-protection off".',
}, {
  key: "risks.canaryReboots",
  value: true,
  effect: "One machine is rebooted to test a change that shows only at the next boot.",
}, {
  key: "risks.automaticRollback",
  value: true,
  effect: "A machine that a config patch has broken gets its earlier patches back.",
}, {
  key: "risks.strictDisruptions",
  value: true,
  effect: "One machine of a cluster is down at a time, and every reboot is preceded by a drain.",
}, {
  key: "risks.rolloutWaves",
  value: true,
  effect: "A change that needs no reboot reaches one worker first, then the others in waves.",
}, {
  key: "risks.stagedGitUpgrades",
  value: true,
  effect: "Newer versions in a git source reach one cluster first, then the others in waves.",
}, {
  key: "machineStore.encrypt",
  value: true,
  effect: "The state key encrypts new events and kernel logs, which may contain secrets.",
  needsStateKey: true,
}, {
  key: "kubernetesReleases.discover",
  value: true,
  effect: "New Kubernetes releases are offered when the registry has their images.",
  needsInternet: true,
}, {
  key: "etcdBackup.defaultInterval",
  value: "6h",
  effect: "The etcd of every cluster without a schedule of its own is backed up this often.",
}, {
  key: "serverBackup.interval",
  value: "1h",
  effect: "The server backs up its own state, configuration and keys this often.",
}];
