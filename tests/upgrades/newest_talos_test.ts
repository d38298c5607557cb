// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** The life of a cluster on Talos 1.15 and on the next minor, by the commands of its user. @module */

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  notStrictEqual,
  ok,
  strictEqual,
} from "node:assert/strict";
import { randomInt, X509Certificate } from "node:crypto";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { LAST_KNOWN_MINOR } from "../../resources/talos/minors.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import { issueTalosClientCertificate } from "../../talos/config/secrets/certificates.ts";
import { writeTalosconfig } from "../../talos/config/secrets/talosconfig.ts";
import { batutaCommand } from "../support/program.ts";
import { runCtl } from "../gitops/site.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { createResource, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

const UNKNOWN = `1.${LAST_KNOWN_MINOR + 1}`;
const VERSIONS = {
  "1.14.9": ["1.37.1"],
  "1.15.0": ["1.37.1", "1.38.0"],
  [`${UNKNOWN}.0`]: ["1.37.1"],
  [`${UNKNOWN}.1`]: ["1.37.1"],
};
const WAIT = "--yes --timeout 3m";

interface Site {
  /** The first is the control plane, and the second a worker. */
  readonly machines: readonly [EmulatedMachine, EmulatedMachine, EmulatedMachine, EmulatedMachine];
  readonly addresses: readonly string[];
  readonly folder: string;
  /** Runs a command that must succeed, or else fail, and returns its output. */
  ctl(
    line: string,
    options?: { readonly input?: string; readonly fails?: boolean },
  ): Promise<string>;
  hasCluster(): Promise<boolean>;
}

/**
 * Creates the cluster `one` on machines that this host also reaches without the server.
 *
 * @param ofLast The version of the boot media of the last machine, which stays free.
 */
async function createCluster(
  cleanup: AsyncDisposableStack,
  talos: string,
  ofLast = talos,
): Promise<Site> {
  const { server, state, startMachine } = await startSite(cleanup, 0, { versions: VERSIONS });
  const subnet = `127.${randomInt(1, 255)}.${randomInt(256)}`;
  const addresses = [1, 2, 3, 4].map((host) => `${subnet}.${host}`);
  const start = (index: number): EmulatedMachine =>
    startMachine({
      talosVersion: `v${index === 3 ? ofLast : talos}`,
      pace: paceAt(200),
      bindAddress: "127.0.0.1",
      hardware: hardwareOf(subnet, index, { address: addresses[index] ?? "" }),
    });
  const machines = [start(0), start(1), start(2), start(3)] as const;
  for (const { uuid } of machines) await untilInventoried(state, uuid);
  const folder = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const env = { BATUTA_ENDPOINT: `http://127.0.0.1:${server.apiPort}`, XDG_CONFIG_HOME: folder };
  const ctl: Site["ctl"] = async (line, { input = "", fails = false } = {}) => {
    const run = await runCtl(line.split(" "), input, env);
    strictEqual(run.code !== 0, fails, `${line}\n${run.out}${run.errors}`);
    return run.out + run.errors;
  };
  const members = `--control-planes ${machines[0].uuid} --workers ${machines[1].uuid}`;
  await ctl(`cluster create one ${members} --talos ${talos} --kubernetes 1.37.1 --wait ${WAIT}`);
  await createResource(state, ClusterMaintenance, "one", {
    controlPlaneWatch: "0s",
    networkTrial: "30s",
  });
  const hasCluster = async () => (await findResources(state, Cluster)).length > 0;
  return { machines, addresses, folder, ctl, hasCluster };
}

/** The Talos CA and the Kubernetes CA in a machine's configuration. */
function casOf({ config = "" }: EmulatedMachine): string[] {
  const { osCa, kubernetesCa } = configFacts(parseDocuments(config));
  return [osCa?.crt ?? "", kubernetesCa?.crt ?? ""];
}

function curvesOf(machine: EmulatedMachine): unknown[] {
  return casOf(machine).map((crt) =>
    new X509Certificate(crt).publicKey.export({ format: "jwk" }).crv
  );
}

async function rotateBoth({ ctl, machines: [plane, worker] }: Site): Promise<void> {
  const before = casOf(plane);
  for (const ca of ["talos-ca", "kubernetes-ca"]) await ctl(`cluster rotate one ${ca} ${WAIT}`);
  casOf(plane).forEach((crt, index) => notStrictEqual(crt, before[index]));
  strictEqual(casOf(worker)[0], casOf(plane)[0]);
  deepStrictEqual(curvesOf(plane), ["P-384", "P-384"]);
}

async function checkAsReader({ machines: [plane], addresses, folder }: Site): Promise<string> {
  const { crt = "", key = "" } = configFacts(parseDocuments(plane.config ?? "")).osCa ?? {};
  const client = await issueTalosClientCertificate({ crt, key }, {
    roles: ["os:reader"],
    nowMs: Date.now(),
  });
  const contexts = new Map([["one", { endpoints: addresses.slice(0, 1), ca: crt, client }]]);
  await Deno.writeTextFile(`${folder}/reader`, writeTalosconfig({ context: "one", contexts }));
  const args = ["check", "--talosconfig", `${folder}/reader`];
  const { stdout } = await batutaCommand({ args, stdout: "piped" }).output();
  return new TextDecoder().decode(stdout);
}

async function moveTo({ ctl, machines }: Site, talos: string): Promise<void> {
  await ctl(`cluster upgrade one --talos ${talos} ${WAIT}`);
  for (const machine of machines.slice(0, 2)) strictEqual(machine.view().version, `v${talos}`);
}

Deno.test("a cluster that begins on Talos 1.15 is changed, detached and adopted", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await createCluster(cleanup, "1.15.0");
  const { ctl, machines, addresses, folder, machines: [plane, worker] } = site;
  deepStrictEqual(curvesOf(plane), ["P-384", "P-384"]);
  match(plane.config ?? "", /kind: EtcdCAConfig/);
  match(worker.config ?? "", /trustdCheckExtKeyUsage: true/);

  await t.step("a patch", async () => {
    const input = "machine: {kubelet: {extraArgs: {max-pods: '99'}}}";
    await ctl(`patch create pods --cluster one --file - --wait ${WAIT}`, { input });
    for (const { config } of [plane, worker]) match(config ?? "", /max-pods/);
  });
  await t.step("two more control planes", async () => {
    await ctl(`cluster scale one --control-planes 3 --wait ${WAIT}`);
    strictEqual(machines.filter((each) => each.view().services.etcd === "Running").length, 3);
  });
  await t.step("both CA rotations", () => rotateBoth(site));
  await t.step("no downgrade below the contract, but an upgrade of Kubernetes", async () => {
    const refusal = await ctl(`cluster upgrade one --talos 1.14.9 ${WAIT}`, { fails: true });
    match(refusal, /1\.15/);
    await ctl(`cluster upgrade one --kubernetes 1.38 ${WAIT}`);
    match(worker.config ?? "", /kubelet:v1\.38\.0/);
  });
  await t.step("a check with the role os:reader", async () => {
    const report = await checkAsReader(site);
    match(report, /1\.15\.0/);
    doesNotMatch(report, /not authorized|permission ?denied/i);
  });
  await t.step("a detach and an adoption reboot nothing", async () => {
    const move = `cluster set one --control-plane-endpoint https://${addresses[0]}:6443`;
    const [, risk] = /--accept-risk (\S+)/.exec(await ctl(`${move} --dry-run`)) ?? [];
    await ctl(`${move} ${risk ? `--accept-risk ${risk} ` : ""}--wait ${WAIT}`);
    const boots = machines.map(({ bootId }) => bootId);
    await ctl(`cluster export one --to ${folder}/export --detach ${WAIT}`);
    await within(DEADLINE_MS, "the cluster is gone", async () => !await site.hasCluster());
    const cas = casOf(plane);
    await ctl(`cluster adopt --talosconfig ${folder}/export/talosconfig ${WAIT}`);
    ok(await site.hasCluster());
    deepStrictEqual([machines.map(({ bootId }) => bootId), casOf(plane)], [boots, cas]);
  });
});

Deno.test("a cluster of Talos 1.14 goes to 1.15, gets its key types, and returns", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await createCluster(cleanup, "1.14.9");
  const { ctl, machines: [plane, worker] } = site;
  const first = casOf(plane);

  await t.step("the upgrade and the new contract keep the CAs", async () => {
    await moveTo(site, "1.15.0");
    await ctl(`cluster set one --contract v1.15 --wait ${WAIT}`);
    match(worker.config ?? "", /trustdCheckExtKeyUsage: true/);
    deepStrictEqual([casOf(plane), curvesOf(plane)], [first, ["Ed25519", "P-256"]]);
  });
  await t.step("both CA rotations", () => rotateBoth(site));
  await t.step("a downgrade with the new CAs, and the upgrade again", async () => {
    await ctl(`cluster set one --contract v1.14 --wait ${WAIT}`);
    await moveTo(site, "1.14.9");
    await moveTo(site, "1.15.0");
    deepStrictEqual(curvesOf(plane), ["P-384", "P-384"]);
  });
});

Deno.test("a cluster goes to an unknown Talos, grows and is upgraded there, and returns", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await createCluster(cleanup, "1.15.0", `${UNKNOWN}.0`);
  const { ctl, machines } = site;
  const listVersions = () => new Set(machines.map((machine) => machine.view().version));
  await moveTo(site, `${UNKNOWN}.0`);
  for (const { quirks } of machines) quirks.hasUnknownEtcdPhase = true;
  await ctl(`cluster scale one --control-planes 3 --wait ${WAIT}`);
  for (const talos of [`${UNKNOWN}.1`, "1.15.0"]) {
    await moveTo(site, talos);
    deepStrictEqual(listVersions(), new Set([`v${talos}`]));
    strictEqual(machines.filter((each) => each.view().services.etcd === "Running").length, 3);
  }
});
