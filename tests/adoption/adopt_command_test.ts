// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** `batuta ctl cluster adopt` on a server process and emulated self-managed clusters. @module */

import assert from "node:assert/strict";
import type { MachineId } from "../../lib/base/ids.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { createResource, findResources } from "../../lib/cosi/typed.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { limitsOf } from "../../resources/link/join_token_terms.ts";
import { Link } from "../../resources/link/link.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { differences } from "../../talos/config/adoption/compare.ts";
import { identityOf } from "../../talos/config/adoption/identity.ts";
import { hasAdoptionMarker } from "../../talos/config/adoption/join_documents.ts";
import { loadConfig } from "../../talos/config/config_load.ts";
import { issueTalosClientCertificate } from "../../talos/config/secrets/certificates.ts";
import { writeTalosconfig } from "../../talos/config/secrets/talosconfig.ts";
import { endChild } from "../support/child_process.ts";
import { type ServerProcess, startServerProcess } from "../support/server_process.ts";
import { BATUTA } from "../support/program.ts";
import type { AdoptOptions } from "../../cli/ctl/adoption/run.ts";
import type { StandaloneOptions } from "../../lab/standalone.ts";
import { adopt, type Site, startUnmanagedCluster } from "./unmanaged_cluster.ts";

const PATCH = "{machine: {sysctls: {vm.swappiness: '1'}}, cluster: {proxy: {disabled: true}}}";

/** Repeats the command, and stops it after each write to the server or a node. Returns the stops. */
async function runInSteps(
  site: Site,
  options: Partial<AdoptOptions>,
  afterStop = () => Promise.resolve(),
): Promise<number> {
  const seen = new Set<string>();
  for (let stops = 0;; stops++) {
    const [before, stop] = [site.configs().join(), new Error("stopped")];
    const wrap = (state: State): State =>
      new Proxy(state, {
        get: (target, name) => {
          const method = Reflect.get(target, name);
          if (typeof method !== "function") return method;
          return async (...args: unknown[]) => {
            if (site.configs().join() !== before) throw stop;
            const result = await method.apply(target, args);
            const { type, id } = Object(args[0]).metadata ?? args[0];
            const write = `${String(name)} ${type} ${id}`;
            if (!/^(?:create|update|teardown|destroy)/.test(write) || seen.has(write)) {
              return result;
            }
            seen.add(write);
            throw stop;
          };
        },
      });
    try {
      await adopt(site, options, wrap);
      return stops;
    } catch (error) {
      if (error !== stop) throw error;
    }
    await afterStop();
    site.assertUndisturbed();
  }
}

async function killAndRestart(server: ServerProcess): Promise<void> {
  await server.end("SIGKILL");
  await server.start();
}

async function storedBy({ state }: ServerProcess): Promise<string[]> {
  const tokens = (await findResources(state, JoinToken)).filter(({ metadata }) =>
    limitsOf(metadata).machines
  );
  const lists = await Promise.all([Cluster, ConfigPatch, Link].map((type) => state.list(type)));
  return [...tokens, ...lists.flat()].map(({ metadata }) => metadata.type.replace(/\..*/, ""));
}

async function refusesBadInput(site: Site): Promise<void> {
  const [address = "", worker = ""] = site.addresses;
  const { os } = identityOf(site.configs()[0] ?? "").bundle.certs;
  const talosconfigWith = async (role: string, nowMs: number) => {
    const client = await issueTalosClientCertificate(os, { roles: [role], nowMs });
    const contexts = new Map([["c", { endpoints: [address], ca: os.crt, client }]]);
    return { talosconfig: site.file(writeTalosconfig({ context: "c", contexts })) };
  };
  const silent = worker.replace(/\d+$/, "200");
  const cases: [Partial<AdoptOptions>, RegExp][] = [
    [
      await talosconfigWith("os:admin", Date.UTC(2020, 0)),
      /certificate that expired on 2020-12-31/,
    ],
    [await talosconfigWith("os:operator", Date.now()), /needs the role os:admin.*has os:operator/],
    [{ talosContext: "other" }, /no context "other"; its contexts: home.lab/],
    [{ nodes: [`${address}, ${worker};x`] }, /must be a host name or an IP address/],
    [{ nodes: [address, worker, silent] }, new RegExp(`Cannot read all nodes.*\n  ${silent}: `)],
    [{ nodes: [address] }, /is a member, but not in --nodes/],
    [{}, /choose a name of letters, digits, "-" and "_" with --name/],
    [
      { fromControlplaneConfig: site.file(site.configs()[1] ?? ""), nodes: [address] },
      /no machine.ca.key/,
    ],
  ];
  for (const [options, message] of cases) await assert.rejects(adopt(site, options), message);
}

async function findsNodesWithoutDiscovery(server: ServerProcess): Promise<void> {
  const patches = ["cluster: {discovery: {enabled: false}}"];
  await using site = await startUnmanagedCluster(server, { pace: paceAt(500), patches });
  const [first = "", worker = ""] = site.addresses;
  assert.ok((await adopt(site, { dryRun: true })).includes(`${worker} `));
  await assert.rejects(adopt(site, { nodes: [first] }), /is a Kubernetes Node, but not in --nodes/);
}

async function refusesBadClusters(server: ServerProcess): Promise<void> {
  const uuid = "0a000000-0000-4000-8000-000000000001" as MachineId;
  const access = "machine: {features: {kubernetesTalosAPIAccess: {allowedRoles: [os:admin]}}}";
  const cases: [StandaloneOptions, RegExp][] = [
    [{ hardware: () => ({ uuid }) }, new RegExp(`have the same UUID, ${uuid}`)],
    [
      { configure: ({ index }, text) => index === 0 ? text : text.replace("v1.34.1", "v1.34.0") },
      /several Kubernetes versions/,
    ],
    [{ workers: 0, talosVersion: "v1.12.3" }, /spec.talosVersion.* is not offered/],
    [
      { workers: 0, patches: [access] },
      /without changing it:\n.*the role os:admin.*--pod-admin keep/,
    ],
  ];
  for (const [options, message] of cases) {
    await using site = await startUnmanagedCluster(server, { pace: paceAt(500), ...options });
    const before = site.configs();
    await assert.rejects(adopt(site, {}), message);
    assert.deepEqual(site.configs(), before);
  }
}

/** Kills the real command and the server, once the first node is connected. */
async function killBoth({ server, talosconfigFile }: Site): Promise<void> {
  const [program, ...first] = BATUTA;
  const child = new Deno.Command(program, {
    args: [
      ...first,
      "ctl",
      "cluster",
      "adopt",
      "--talosconfig",
      talosconfigFile,
      "--name",
      "home",
      "--keep-locked",
    ],
    env: { BATUTA_ENDPOINT: `http://127.0.0.1:${server.apiPort}` },
    stdin: "null",
    stdout: "piped",
  }).spawn();
  let output = "";
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    if ((output += text).includes(": connected")) break;
  }
  await endChild(child, "SIGKILL");
  assert.match(output, /: connected/);
  await killAndRestart(server);
}

Deno.test("ctl cluster adopt", async ({ step }) => {
  await using server = await startServerProcess();
  await using site = await startUnmanagedCluster(server, {
    name: "home.lab",
    contract: "v1.9",
    patches: [PATCH],
  });
  const original = site.configs();
  const name = "home";

  await step("changes nothing after an error or in a dry run", async () => {
    await refusesBadInput(site);
    await refusesBadClusters(server);
    await findsNodesWithoutDiscovery(server);
    const fromControlplaneConfig = site.file(original[0] ?? "");
    const plan = await adopt(site, {
      name,
      fromControlplaneConfig,
      nodes: site.addresses,
      dryRun: true,
    });
    assert.match(plan, /020-cluster-home-adopted \(all nodes\)\n {4}machine:\n {6}sysctls:/);
    assert.match(plan, /Not carried over:\n {2}machine.install.image/);
    assert.deepEqual([await storedBy(server), site.configs()], [[], original]);
  });

  await step("continues after both sides stop at each step, and so does its abort", async () => {
    const restart = () => killAndRestart(server);
    assert.ok(await runInSteps(site, { name, keepLocked: true }, restart) >= 10);
    assert.ok(site.configs().every(hasAdoptionMarker));
    const token = (await findResources(server.state, JoinToken)).find(({ spec }) =>
      spec.name === "adopt-home"
    );
    assert.deepEqual(
      token && limitsOf(token.metadata).machines?.toSorted(),
      site.machines.map(({ uuid }) => uuid).sort(),
    );
    await assert.rejects(
      adopt(site, { name, abort: true, nodes: site.addresses.slice(0, 1) }),
      /pass all nodes with --nodes/,
    );
    assert.ok(await runInSteps(site, { name, abort: true }, restart) >= 4);
    assert.deepEqual([await storedBy(server), site.configs()], [[], original]);
  });

  await step("finishes after the command and the server were killed", async () => {
    await killBoth(site);
    await createResource(server.state, ClusterMaintenance, name, {
      spec: { controlPlaneWatch: "1s" },
    });
    assert.match(await adopt(site, {}), /cluster home is adopted/);
    for (const [index, config] of site.configs().entries()) {
      assert.equal(hasAdoptionMarker(config), false, "the server has applied its configuration");
      assert.deepEqual(differences(loadConfig(config), loadConfig(original[index] ?? "")), []);
    }
    assert.match(await adopt(site, {}), /already adopted/);
    await assert.rejects(adopt(site, { abort: true }), /it is finished/);
  });
  site.assertUndisturbed();
});
