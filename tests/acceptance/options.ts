// SPDX-License-Identifier: AGPL-3.0-or-later

/** The command line of the acceptance suite. @module */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { parseDuration } from "../../lib/lang/duration.ts";

/** Three control planes and two workers. */
const MAX_MACHINES = 5;

/** The text of `--help`. */
export const USAGE = `Usage: deno task test:acceptance --endpoint URL --machines A,B,C,D,E [options]

Tests a running Batuta server with one to five free machines, through the public CLI.
THESE MACHINES ARE INSTALLED, REBOOTED AND WIPED. No other machine or cluster is changed.
Needs kubectl and talosctl, TLS on the server's API, and a store for etcd backups.

  --endpoint URL                the server's API; sign in first, or set OMNI_SERVICE_ACCOUNT_KEY
  --machines LIST               host names or UUIDs, control planes first; four run every step
  --ca FILE                     CA bundle for the endpoint
  --yes                         do not ask for confirmation
  --talos VERSION               initial Talos version (default: the first machine's)
  --kubernetes VERSION          initial Kubernetes version (default: the oldest on offer)
  --upgrade-talos VERSION       upgrade target (default: the next version on offer)
  --upgrade-kubernetes VERSION  upgrade target (default: the next version on offer)
  --failing-talos VERSION       a version on offer that fails to install or boot, to test recovery
  --disk-encryption             encrypt the disks; needs kms.enabled on the server
  --outage-command FILE         a program that switches the network and the power; see the manual
  --patch FILE                  a config patch that your site needs, such as mirrors; repeatable
  --control-plane-patch FILE    the same, for control planes only
  --observe DURATION            how long a bad patch must stay on one machine (default: 90s)
  --max-gap DURATION            more time without an API answer counts as downtime (default: 5s)
  --allow-downtime STEPS        report API downtime in these steps without failing them
  --stabilization DURATION      the cluster's stabilization period (default: the server's)
  --timeout DURATION            limit for each wait (default: 30m)
  --skip STEPS                  leave out steps, by the names in the report
  --only STEPS                  run only these steps between "create" and "delete"
  --keep                        keep the cluster after a failure, for debugging
  --resume CLUSTER              continue with a kept cluster; use --skip for the finished steps
  --batuta FILE                 the executable to test (default: this checkout)`;

/** Validated options. */
export interface Options {
  readonly endpoint: string;
  readonly machines: readonly string[];
  readonly ca: string | undefined;
  readonly yes: boolean;
  readonly talos: string | undefined;
  readonly kubernetes: string | undefined;
  readonly upgradeTalos: string | undefined;
  readonly upgradeKubernetes: string | undefined;
  readonly failingTalos: string | undefined;
  readonly diskEncryption: boolean;
  readonly outageCommand: string | undefined;
  readonly patchFiles: readonly string[];
  readonly controlPlanePatchFiles: readonly string[];
  readonly observeMs: number;
  readonly maxGapMs: number;
  readonly stabilization: string | undefined;
  readonly timeoutMs: number;
  readonly allowDowntime: readonly string[];
  readonly skip: readonly string[];
  /** Empty for all steps. */
  readonly only: readonly string[];
  readonly keep: boolean;
  readonly resume: string | undefined;
  readonly batuta: string | undefined;
}

/** Splits lists at commas, semicolons and white space, in lower case. */
function splitLists(lists: readonly string[]): string[] {
  return lists.flatMap((list) => list.toLowerCase().split(/[\s,;]+/)).filter(Boolean);
}

function durationMs(option: string, text: string): number {
  const seconds = parseDuration(text.trim());
  if (seconds === undefined || seconds <= 0) {
    throw new Error(`${option} must be a duration such as 90s or 30m, got "${text}"`);
  }
  return seconds * 1000;
}

function version(text: string | undefined): string | undefined {
  return text?.trim().replace(/^v/i, "");
}

/** Parses the arguments. Further machines may follow `--machines` as separate words. */
export function parseOptions(args: readonly string[]): Options {
  const text = { type: "string" } as const;
  const list = { type: "string", multiple: true, default: [] as string[] } as const;
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      endpoint: text,
      machines: list,
      ca: text,
      yes: { type: "boolean", default: false },
      talos: text,
      kubernetes: text,
      "upgrade-talos": text,
      "upgrade-kubernetes": text,
      "failing-talos": text,
      "disk-encryption": { type: "boolean", default: false },
      "outage-command": text,
      patch: list,
      "control-plane-patch": list,
      observe: { ...text, default: "90s" },
      "max-gap": { ...text, default: "5s" },
      timeout: { ...text, default: "30m" },
      "allow-downtime": list,
      skip: list,
      only: list,
      keep: { type: "boolean", default: false },
      stabilization: text,
      resume: text,
      batuta: text,
    },
  });
  if (values.endpoint === undefined) throw new Error("--endpoint is required");
  if (
    values.resume !== undefined && values.patch.length + values["control-plane-patch"].length > 0
  ) {
    throw new Error("--patch applies only when the cluster is created; leave it out with --resume");
  }
  const machines = splitLists([...values.machines, ...positionals]);
  if (machines.length === 0 || machines.length > MAX_MACHINES) {
    throw new Error(`--machines needs 1 to ${MAX_MACHINES} machines, got ${machines.length}`);
  }
  return {
    endpoint: values.endpoint.trim(),
    machines,
    ca: values.ca,
    yes: values.yes,
    talos: version(values.talos),
    kubernetes: version(values.kubernetes),
    upgradeTalos: version(values["upgrade-talos"]),
    upgradeKubernetes: version(values["upgrade-kubernetes"]),
    failingTalos: version(values["failing-talos"]),
    diskEncryption: values["disk-encryption"],
    outageCommand: values["outage-command"] && resolve(values["outage-command"]),
    patchFiles: values.patch,
    controlPlanePatchFiles: values["control-plane-patch"],
    observeMs: durationMs("--observe", values.observe),
    maxGapMs: durationMs("--max-gap", values["max-gap"]),
    timeoutMs: durationMs("--timeout", values.timeout),
    allowDowntime: splitLists(values["allow-downtime"]),
    skip: splitLists(values.skip),
    only: splitLists(values.only),
    keep: values.keep,
    stabilization: values.stabilization?.trim(),
    resume: values.resume?.trim(),
    batuta: values.batuta,
  };
}

/** Whether `--skip` or `--only` leaves out a step. */
export function isLeftOut({ skip, only }: Options, step: string): boolean {
  return skip.includes(step) || only.length > 0 && !only.includes(step);
}
