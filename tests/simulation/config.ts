// SPDX-License-Identifier: AGPL-3.0-or-later

/** The configurations of simulated machines. @module */

import type { Program } from "../../lab/kubernetes/flags.ts";
import type { Flags } from "./components.ts";

/** The settings that a simulated user can change. */
export interface Settings {
  /** A change of this number needs a reboot. */
  readonly udev: number;
  /** A change of this number restarts nothing. */
  readonly sysctl: number;
  /** A change of this number is inert. */
  readonly label?: number;
  readonly flags: Flags;
}

/** The key of each component in a configuration. */
export const KEYS: Readonly<Record<Program, string>> = {
  kubelet: "kubelet",
  "kube-apiserver": "apiServer",
  "kube-controller-manager": "controllerManager",
  "kube-scheduler": "scheduler",
  etcd: "etcd",
};

/** A flag that a component has, and whose value it parses. An unknown flag would be held as a risk. */
export function parsedFlagOf(program: Program): string {
  return program === "etcd" ? "heartbeat-interval" : "log-flush-frequency";
}

/** Settings with which everything works. */
export const INITIAL_SETTINGS: Settings = {
  udev: 0,
  sysctl: 0,
  flags: {
    kubelet: "v: 0",
    "kube-apiserver": "v: 0",
    "kube-controller-manager": "v: 0",
    "kube-scheduler": "v: 0",
    etcd: "snapshot-count: 10000",
  },
};

/** The text of a configuration. */
export function renderConfig({ udev, sysctl, label, flags }: Settings): string {
  const section = (program: Program) => `${KEYS[program]}: {extraArgs: {${flags[program]}}}`;
  const labels = label === undefined ? "" : `\n  nodeLabels: {a: "${label}"}`;
  return `version: v1alpha1
machine:${labels}
  udev: {rules: ["${udev}"]}
  sysctls: {a: "${sysctl}"}
  ${section("kubelet")}
cluster:
  ${section("kube-apiserver")}
  ${section("kube-controller-manager")}
  ${section("kube-scheduler")}
  ${section("etcd")}
`;
}
