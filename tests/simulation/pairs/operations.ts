// SPDX-License-Identifier: AGPL-3.0-or-later

/** The operations that can meet in a healthy cluster. @module */

import { EXTENSION } from "../server/controllers.ts";
import type { Fixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";

/** A command, and what it must lead to. */
export interface Operation {
  readonly line: string;
  readonly file?: string;
  /** The machines that the command allows the server to wipe. */
  readonly wipes?: string;
  /** Runs if the server has accepted the command. */
  readonly accepted?: (fixture: Fixture) => void;
  readonly goal?: (machine: Machine, first: Machine["config"]) => boolean;
  /** The machines that it reboots once. */
  readonly reboots?: RegExp;
}

/** The operations, by name. */
export const OPERATIONS: Readonly<Record<string, Operation>> = {
  patch: {
    line: "patch create plain --cluster one --file FILE",
    file: 'machine: {sysctls: {a: "1"}}',
    goal: ({ config }) => config?.settings.sysctl === 1,
  },
  bootPatch: {
    line: "patch create udev --cluster one --file FILE",
    file: 'machine: {udev: {rules: ["1"]}}',
    goal: ({ config }) => config?.settings.udev === 1,
    reboots: /./,
  },
  talos: {
    line: "cluster upgrade one --talos 1.13.10",
    goal: ({ version }) => version === "1.13.10",
    reboots: /./,
  },
  kubernetes: {
    line: "cluster upgrade one --kubernetes 1.35.1",
    goal: ({ config }) =>
      Object.values(config?.images ?? {}).every((each) => each.endsWith("1.35.1")),
  },
  reboot: { line: "cluster reboot one", reboots: /./ },
  rebootWorker: { line: "machine reboot worker-1", reboots: /worker-1/ },
  rebootPlane: { line: "machine reboot cp-1", reboots: /cp-1/ },
  scaleUp: { line: "cluster scale one --add spare-1", accepted: ({ size }) => size.workers++ },
  scaleDown: {
    line: "cluster scale one --remove worker-2",
    wipes: "worker-2",
    accepted: ({ size }) => size.workers--,
  },
  replaceWorker: { line: "machine replace worker-1 --with spare-2", wipes: "worker-1" },
  replacePlane: { line: "machine replace cp-1 --with spare-3", wipes: "cp-1" },
  extension: {
    line: `cluster set one --extension ${EXTENSION}`,
    goal: ({ schematic }) => schematic !== "",
    reboots: /./,
  },
  kubernetesCa: {
    line: "cluster rotate one kubernetes-ca",
    goal: ({ config }, first) => config?.authorities.includes(first?.issuingCa ?? "") === false,
  },
  talosCa: {
    line: "cluster rotate one talos-ca",
    goal: ({ config }, first) =>
      config?.talosTrust.trusts.includes(first?.talosTrust.issuer ?? "") === false,
  },
};
