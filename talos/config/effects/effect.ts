// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the change of a setting can do. `table.ts` gives each setting its effect. @module */

/** When a changed value takes effect on a running machine of Talos 1.14 or later. */
export type Timing =
  | "immediately"
  /** Running containers, open connections and a synchronized clock keep the old value. */
  | "nextUse"
  /** Talos restarts the service or the static pod by itself. */
  | "serviceRestart"
  /** A virtual machine keeps the old value until it is stopped and started. */
  | "nextGuestStart"
  | "nextBoot"
  | "nextInstallation"
  /** An upgrade keeps the volume. */
  | "nextWipe";

/** What a change may restart or disturb on a machine, from the least to the most. */
export const IMPACTS = ["none", "talosApi", "kubelet", "any"] as const;

/** One of {@linkcode IMPACTS}. */
export type Impact = (typeof IMPACTS)[number];

/** What a change of a field does, and what a rollout does about it. */
export interface Effect {
  readonly timing: Timing;
  /** Selects the stabilization period and the growth of waves. The default is `any`. */
  readonly impact?: Impact;
  /** The change can cut the machine off from the server, so it is applied in try mode first. */
  readonly isTried?: true;
  /** The Talos API stays reachable at the node's address, so try mode does not help `talosctl`. */
  readonly sparesTalosApi?: true;
  /** The change needs no canary and no probe. */
  readonly isInert?: true;
  /** Talos 1.14 restarts the kubelet for the change, so it is inert only on older versions. */
  readonly restartsKubeletSince14?: true;
  /** Talos 1.15 restarts etcd for the change, where older versions need a reboot or ignore it. */
  readonly restartsEtcdSince15?: true;
  /** Talos restarts the etcd member of a control plane at once. Only `onTalos` sets it. */
  readonly restartsEtcd?: true;
  /** A Kubernetes upgrade changes the field, in its own order of machines. */
  readonly isVersion?: true;
  /** Further probes. They call servers outside the cluster, so other changes do without them. */
  readonly probes?: readonly ("time" | "pull")[];
  /**
   * Every machine is rebooted. `since14`: older versions of Talos reboot by themselves. `before14`:
   * only those do.
   */
  readonly reboot?: "always" | "since14" | "before14";
  /**
   * Only a boot shows whether the change works, so a canary is rebooted: for any change, if an
   * earlier value is lost, if the document existed before and still does, or up to Talos 1.13.
   */
  readonly canaryReboot?: "always" | "ifReplaced" | "ifKept" | "before14";
  /** The change may take effect only at boot, and the dry run of Talos does not tell. */
  readonly isRebootUnknown?: true;
  /** A wrong value does harm later, and no rollout can test it. Plans say so. */
  readonly isUntested?: true;
  /** `false` means the same as no value. */
  readonly isOffByDefault?: true;
  /** For a mapping: the keys that this matches have another effect. */
  readonly keys?: readonly [RegExp, Effect];
}
