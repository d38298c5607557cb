// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rows of the table: how a user starts and undoes each operation, and which calls bring it. @module */

import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { RotateKubernetesCA } from "../../../resources/rotation/rotation.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import type { Config } from "../world/configs.ts";
import { CLUSTER } from "../world/world.ts";
import type { Call } from "../world/calls.ts";
import { EXTENSION } from "../server/controllers.ts";
import type { RolloutSite } from "../world/site.ts";
import { IN_CLUSTER } from "../world/user.ts";

/** One kind of change. */
export interface Operation {
  start(site: RolloutSite): Promise<unknown>;
  undo(site: RolloutSite): Promise<unknown>;
  /** The call with which the change takes effect. */
  readonly action: "configure" | "reboot";
  /** Whether such a call brings the change, or a part of it. `before` is the machine's first configuration. */
  brings(call: Call, before: Config): boolean;
  /** Whether it completes the change, if that takes several calls. */
  completes?(call: Call, before: Config): boolean;
  /** How often each machine is rebooted. */
  readonly reboots: 0 | 1;
  /** How many different configurations a machine gets at most. */
  readonly configurations: { readonly controlPlane: number; readonly worker: number };
}

/** The versions to which the table upgrades. */
export const NEXT = { talos: "1.13.10", kubernetes: "1.35.1" } as const;

const UNCHANGED = { controlPlane: 0, worker: 0 };

function patching(data: string, setting: "label" | "sysctl" | "udev", reboots: 0 | 1): Operation {
  return {
    start: ({ user }) => user.patch("change", data),
    undo: ({ user }) => user.delete(ConfigPatch, "change"),
    action: "configure",
    brings: ({ config }) => config?.settings[setting] === 1,
    reboots,
    configurations: { controlPlane: 1, worker: 1 },
  };
}

function listUpgraded({ config }: Call): boolean[] {
  return Object.values(config?.images ?? {}).map((image) => image.endsWith(NEXT.kubernetes));
}

const ROWS = {
  "inert patch": patching('machine: {nodeLabels: {a: "1"}}', "label", 0),
  "plain patch": patching('machine: {sysctls: {a: "1"}}', "sysctl", 0),
  "patch that reboots": patching('machine: {udev: {rules: ["1"]}}', "udev", 1),
  "Talos upgrade": {
    start: ({ user }) => user.setVersion("talosVersion", NEXT.talos),
    undo: ({ user }) => user.abortUpgrade(),
    action: "reboot",
    brings: ({ version }) => version === NEXT.talos,
    reboots: 1,
    configurations: UNCHANGED,
  },
  "extensions": {
    start: ({ user }) =>
      user.put(ExtensionsConfiguration, "change", {
        spec: { extensions: [EXTENSION] },
        labels: IN_CLUSTER,
      }),
    undo: ({ user }) => user.delete(ExtensionsConfiguration, "change"),
    action: "reboot",
    brings: ({ schematic }) => schematic !== "",
    reboots: 1,
    configurations: UNCHANGED,
  },
  "Kubernetes upgrade": {
    start: ({ user }) => user.setVersion("kubernetesVersion", NEXT.kubernetes),
    undo: ({ user }) => user.abortUpgrade(),
    action: "configure",
    brings: (call) => listUpgraded(call).includes(true),
    completes: (call) => !listUpgraded(call).includes(false),
    reboots: 0,
    // The API servers go first, and then the other components of each control plane.
    configurations: { controlPlane: 2, worker: 1 },
  },
  "requested reboot": {
    start: ({ user, world }) =>
      Array.fromAsync(
        world.machines.filter(({ isReachable }) => isReachable),
        (each) => user.reboot(each),
      ),
    undo: ({ user, world }) => Array.fromAsync(world.machines, (each) => user.cancelReboot(each)),
    action: "reboot",
    brings: () => true,
    reboots: 1,
    configurations: UNCHANGED,
  },
  "CA rotation": {
    start: ({ user }) => user.put(RotateKubernetesCA, CLUSTER, { spec: {} }),
    undo: ({ user }) => user.delete(RotateKubernetesCA, CLUSTER),
    action: "configure",
    brings: ({ config }, before) => config?.authorities !== before.authorities,
    completes: ({ config }, before) => config?.authorities.includes(before.issuingCa) === false,
    reboots: 0,
    // A machine trusts the new CA, switches to it, and drops the old one.
    configurations: { controlPlane: 3, worker: 3 },
  },
} satisfies Record<string, Operation>;

/** The name of a row. */
export type OperationName = keyof typeof ROWS;

/** The operations that change no worker before all control planes. */
export const CONTROL_PLANES_FIRST: readonly OperationName[] = [
  "Talos upgrade",
  "extensions",
  "Kubernetes upgrade",
];

/** The operations by name. */
export const OPERATIONS: Readonly<Record<OperationName, Operation>> = ROWS;
