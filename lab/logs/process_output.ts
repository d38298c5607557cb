// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the kubelet, etcd, containerd and the control plane's programs write to their logs. @module */

import type { Program } from "../kubernetes/flags.ts";

const ETCD_USAGE = `Usage:

  etcd [flags]
    Start an etcd server.

  etcd --version
    Show the version of etcd.

  etcd -h | --help
    Show the help information about etcd.
`;

function klog(level: "I" | "E", nowMs: number, source: string, text: string): string {
  const [, month, day, time] = /-(\d+)-(\d+)T(.+)Z/.exec(new Date(nowMs).toISOString()) ?? [];
  return `${level}${month}${day} ${time}000       1 ${source}] ${text}`;
}

/** The first line of a program that starts. */
export function startOutput(program: Program, version: string, nowMs: number): string {
  if (program === "kubelet") {
    // Talos configures the JSON format, which applies once the flags are parsed.
    const fields = { msg: "Kubelet version", v: 0, kubeletVersion: version };
    return JSON.stringify({ ts: nowMs, caller: "app/server.go:529", ...fields });
  }
  if (program !== "etcd") return klog("I", nowMs, "server.go:150", `Version: ${version}`);
  const [ts, fields] = [new Date(nowMs), {
    msg: "starting an etcd server",
    "etcd-version": version,
  }];
  return JSON.stringify({ level: "info", ts, caller: "embed/etcd.go:311", ...fields });
}

/** The lines of a program that exits with an error. Usage texts are shortened. */
export function exitOutput(program: Program, error: string, nowMs: number): string {
  if (error.startsWith("exec ")) return error;
  if (program === "etcd") {
    // deno-lint-ignore batuta/no-message-matching -- Go's flag package words these errors of etcd
    if (/^(?:flag|invalid value) /.test(error)) return `${error}\n${ETCD_USAGE}`;
    const fields = { caller: "etcdmain/etcd.go:183", msg: "discovery failed", error };
    return JSON.stringify({ level: "fatal", ts: new Date(nowMs), ...fields });
  }
  if (program === "kubelet") {
    const cause = JSON.stringify(error.replace(/^Error/, "failed to parse kubelet flag"));
    return klog("E", nowMs, "run.go:72", `"command failed" err=${cause}`);
  }
  const usage = `Usage:\n  ${program} [flags]\n\n  -h, --help   help for ${program}\n\n`;
  return program === "kube-apiserver" ? error : usage + error;
}

/** containerd's line about a sandbox that does not start. */
export function sandboxOutput(error: string, nowMs: number): string {
  return JSON.stringify({
    error: error.replace(/^.*? desc = /, ""),
    level: "error",
    msg: "RunPodSandbox failed",
    time: new Date(nowMs),
  });
}

/** A container's output as containerd stores it. */
export function asContainerLog(output: string, nowMs: number): string {
  return output.replaceAll(/^/gm, `${new Date(nowMs).toISOString()} stderr F `);
}
