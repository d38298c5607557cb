// SPDX-License-Identifier: AGPL-3.0-or-later

/** The flags that a component does not know and exits on, and those that Talos denies. @module */

import { parseRelease } from "../../lib/lang/version.ts";
import { isRecentTalos } from "../versions.ts";
import {
  API_SERVER_FLAGS,
  CONTROLLER_MANAGER_FLAGS,
  ETCD_FLAGS,
  KUBELET_FLAGS,
  SCHEDULER_FLAGS,
} from "../../talos/config/flag_names.ts";

const FLAGS = {
  "kube-apiserver": API_SERVER_FLAGS,
  "kube-controller-manager": CONTROLLER_MANAGER_FLAGS,
  "kube-scheduler": SCHEDULER_FLAGS,
  kubelet: KUBELET_FLAGS,
  etcd: ETCD_FLAGS,
} as const;

/** A program whose flags are checked. */
export type Program = keyof typeof FLAGS;

/** The first minor version without a flag, for flags that not all versions have. */
const REMOVED_IN: Readonly<Partial<Record<Program, Readonly<Record<string, number>>>>> = {
  "kube-apiserver": { "cloud-config": 33, "cloud-provider": 33 },
  kubelet: { "cloud-config": 34, "pod-infra-container-image": 35 },
};

/** The error with which a program of this version rejects its flags; `undefined` when it starts. */
export function flagError(
  program: Program,
  version: string,
  flags: Iterable<string>,
): string | undefined {
  const minor = parseRelease(version)?.minor ?? 34;
  for (const flag of flags) {
    // Kubernetes reads an underscore as a dash.
    const name = program === "etcd" ? flag : flag.replaceAll("_", "-");
    const removedIn = REMOVED_IN[program]?.[name];
    if (typeof removedIn === "number" ? minor < removedIn : FLAGS[program].has(name)) continue;
    return program === "etcd"
      ? `flag provided but not defined: -${flag}`
      : `Error: unknown flag: --${flag}`;
  }
  return undefined;
}

/** The flags that Talos sets itself and denies in `extraArgs`. Its validation accepts them. */
const DENIED: Readonly<Record<Exclude<Program, "etcd">, string>> = {
  "kube-apiserver": `authorization-config client-ca-file encryption-provider-config etcd-cafile
    etcd-certfile etcd-keyfile etcd-servers kubelet-client-certificate kubelet-client-key
    proxy-client-cert-file proxy-client-key-file requestheader-client-ca-file
    service-account-key-file service-account-signing-key-file tls-cert-file tls-private-key-file`,
  "kube-controller-manager": `authentication-kubeconfig authorization-kubeconfig
    cluster-signing-cert-file cluster-signing-key-file root-ca-file service-account-private-key-file`,
  "kube-scheduler": "authentication-kubeconfig authorization-kubeconfig config kubeconfig",
  kubelet: `bootstrap-kubeconfig cert-dir config container-runtime container-runtime-endpoint
    kubeconfig`,
};

/** The error with which a version of Talos fails to render a component; `undefined` if it renders. */
export function denialOf(
  program: keyof typeof DENIED,
  talosVersion: string,
  flags: Iterable<string>,
): string | undefined {
  const denied = DENIED[program].split(/\s+/);
  if (program === "kube-apiserver" && isRecentTalos(talosVersion)) denied.push("tls-min-version");
  const flag = [...flags].find((each) => denied.includes(each));
  return flag && `extra arg "${flag}" is not allowed`;
}
