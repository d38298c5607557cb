// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The step in which the server, the time servers and discovery are unreachable, every machine loses
 * power, and all but the first control plane start again. The user's program switches the network
 * and the power.
 *
 * @module
 */

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { callerManifest } from "./application.ts";
import { type Client, createClient } from "./clients.ts";
import { ofCluster, type StepContext, waitForHealthy } from "./cluster.ts";
import { listMachines, type Machine, membersOf } from "./preflight.ts";

/** The clients that reach the machines without the server. */
interface DirectClients {
  readonly kubectl: Client;
  readonly talosctl: Client;
}

/** Fetches break-glass credentials. `kubectl` calls the second control plane. */
async function createDirectClients(
  { ctl, plan, options, kubeconfig, signal }: StepContext,
  second: Machine,
): Promise<DirectClients> {
  const [kube, talos] = [`${kubeconfig}.direct`, `${kubeconfig}.talos`];
  await Promise.all([
    ctl(["kubeconfig", plan.cluster, kube, "--break-glass"]),
    ctl(["talosconfig", plan.cluster, talos, "--break-glass"]),
  ]);
  const limit = (): AbortSignal => AbortSignal.any([signal, AbortSignal.timeout(60_000)]);
  const direct = (...command: [string, ...string[]]): Client =>
    createClient(command[0], [options.outageCommand ?? "", "run", ...command], limit);
  const server = `--server=https://${formatHostPort({ host: second.address, port: 6443 })}`;
  return {
    kubectl: direct(
      "kubectl",
      ...[`--kubeconfig=${kube}`, `--cache-dir=${kube}.cache`, "--request-timeout=30s"],
      ...[server, "--tls-server-name=kubernetes"],
    ),
    talosctl: direct("talosctl", `--talosconfig=${talos}`),
  };
}

/** The boot ID of each Node that is Ready, by name. */
async function readBoots(kubectl: Client): Promise<Map<string, string>> {
  const fields =
    '{.metadata.name} {.status.nodeInfo.bootID} {.status.conditions[?(@.type=="Ready")].status}';
  const rows = await kubectl([
    "get",
    "nodes",
    `-o=jsonpath={range .items[*]}${fields}{"\\n"}{end}`,
  ]);
  return new Map(
    rows.split("\n").map((row) => row.split(" "))
      .flatMap(([name = "", boot = "", ready]) => ready === "True" ? [[name, boot]] : []),
  );
}

/** What changes when the server applies a configuration. */
async function readApplied({ get, plan }: StepContext): Promise<string[]> {
  const [statuses, diffs] = await Promise.all([
    get<{ clustermachineconfigsha256: string }>("clustermachineconfigstatuses", ...ofCluster(plan)),
    get("machineconfigdiffs", ...ofCluster(plan)),
  ]);
  return [
    ...statuses.map(({ spec }) => spec.clustermachineconfigsha256),
    ...diffs.map(({ metadata }) => metadata.id),
  ];
}

/** Talos makes a new WireGuard key at every boot. */
async function readKeys({ get, plan }: StepContext): Promise<string[]> {
  return (await get<{ nodepublickey: string }>("links"))
    .filter(({ metadata }) => membersOf(plan).some(({ uuid }) => uuid === metadata.id))
    .map(({ spec }) => spec.nodepublickey);
}

/** Waits until the machines work on their own, and returns their boot IDs. */
async function untilWorking(
  { eventually, applications, plan }: StepContext,
  { kubectl, talosctl }: DirectClients,
  running: readonly Machine[],
  before: ReadonlyMap<string, string>,
): Promise<Map<string, string>> {
  const boots = await eventually("the nodes are Ready without the server", async () => {
    const booted = [...await readBoots(kubectl)].filter(([name, id]) => before.get(name) !== id);
    ok(booted.length === running.length, `Ready are: ${booted.map(([name]) => name)}`);
    return new Map(booted);
  });
  if (applications !== undefined) {
    const namespace = "--namespace=acceptance";
    const apply = ["apply", namespace, "--server-side", "--validate=false", "-f", "-"];
    await eventually("a new deployment reaches the application", async () => {
      await kubectl(apply, callerManifest(plan.kubernetes.from));
      await kubectl(["rollout", "status", namespace, "deployment/caller", "--timeout=25s"]);
    });
    await kubectl(["delete", namespace, "deployment/caller", "--wait=false"]);
  }
  for (const { name, address } of running) {
    await eventually(`talosctl reaches ${name}`, async () => {
      match(await talosctl(["version", "-e", address, "-n", address]), /Server:[^]*Tag:/);
    });
  }
  return boots;
}

/** Runs the step. The network and the power are restored after a failure too. */
export async function surviveServerOutage(context: StepContext): Promise<string> {
  const { plan, options, eventually, signal } = context;
  const [listed, applied, keys] = await Promise.all([
    listMachines(context),
    readApplied(context),
    readKeys(context),
  ]);
  const members = membersOf(plan).flatMap(({ uuid }) => listed.filter((row) => row.uuid === uuid));
  for (const { uuid, address } of members) ok(address, `the server knows no address of ${uuid}`);
  const [first, ...running] = members;
  ok(first !== undefined && running[0] !== undefined);
  const direct = await createDirectClients(context, running[0]);
  const act = createClient(
    "--outage-command",
    [options.outageCommand ?? ""],
    () => AbortSignal.timeout(options.timeoutMs),
  );
  const power = (state: "on" | "off", machines: readonly Machine[]) =>
    Promise.all(machines.map(({ uuid }) => act([state, uuid])));
  const before = await readBoots(direct.kubectl);
  let boots: ReadonlyMap<string, string>;
  let seconds: number;
  try {
    await act(["disconnect"]);
    await power("off", members);
    await power("on", running);
    const startMs = performance.now();
    boots = await untilWorking(context, direct, running, before);
    seconds = Math.round((performance.now() - startMs) / 1000);
  } finally {
    await act(["reconnect"]).finally(() => power("on", members));
  }
  await eventually("the machines have joined again", async () => {
    deepStrictEqual((await readKeys(context)).filter((key) => keys.includes(key)), []);
  });
  await waitForHealthy(context);
  await systemClock.sleep(options.observeMs, signal);
  deepStrictEqual(await readApplied(context), applied, "the server has reconfigured a machine");
  const after = await readBoots(direct.kubectl);
  const rebooted = [...boots].filter(([name, id]) => after.get(name) !== id);
  deepStrictEqual(rebooted, [], "a machine has rebooted since the server returned");
  return `the cluster worked ${seconds} s after the power returned`;
}
