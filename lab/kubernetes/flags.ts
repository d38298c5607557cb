// SPDX-License-Identifier: AGPL-3.0-or-later

/** The flags that a component does not know and exits on, and those that Talos denies. @module */

import { parseRelease } from "../../lib/lang/version.ts";
import { isRecentTalos } from "../versions.ts";
import { type FlagComponent, hasFlag, listEtcdFlags } from "../../talos/config/flag_versions.ts";

/** A program whose flags are checked. */
export type Program = FlagComponent | "etcd";

/** Two flags stand for all whose values a program parses. */
function valueError(name: string, value: string): string | undefined {
  if (name === "max-pods" && !/^[+-]?\d+$/.test(value)) {
    return `strconv.ParseInt: parsing "${value}": invalid syntax`;
  }
  return name === "log-flush-frequency" && !/^(?:0|(?:[\d.]+(?:[nu\u00b5m]?s|[mh]))+)$/.test(value)
    ? `time: invalid duration "${value}"`
    : undefined;
}

/** One flag stands for all whose values etcd parses. */
function etcdFlagError(minor: number, name: string, value: string): string | undefined {
  if (!listEtcdFlags(minor).includes(name)) return `flag provided but not defined: -${name}`;
  return name === "heartbeat-interval" && !/^\d+$/.test(value)
    ? `invalid value "${value}" for flag -${name}: parse error`
    : undefined;
}

/**
 * The error with which a program of this version rejects its flags; `undefined` when it starts.
 *
 * @param flags Each is `NAME` or `NAME=VALUE`.
 */
export function flagError(
  program: Program,
  version: string,
  flags: Iterable<string>,
): string | undefined {
  const minor = parseRelease(version)?.minor ?? 34;
  for (const flag of flags) {
    const [name = "", value = "0"] = flag.split("=");
    if (program === "etcd") {
      const error = etcdFlagError(minor, name, value);
      if (error) return error;
      continue;
    }
    if (!hasFlag(program, minor, name)) return `Error: unknown flag: --${name}`;
    const error = valueError(name, value);
    if (error) return `Error: invalid argument "${value}" for "--${name}" flag: ${error}`;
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
  const flag = [...flags].map((each) => each.replace(/=.*/s, ""))
    .find((name) => denied.includes(name));
  return flag && `extra arg "${flag}" is not allowed`;
}
