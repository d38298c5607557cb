// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Moves a cluster whose machines are reachable only through the tunnels, and moves it back. @module */

import assert from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import { writeSecrets } from "../../cli/ctl/adoption/secrets.ts";
import { withState } from "../../cli/ctl/connect.ts";
import {
  createResource,
  findResource,
  findResources,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { createWorld } from "../../lab/world.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../resources/cluster/handover.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
} from "../../resources/kubernetes/manifests.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine, MachineClass } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { assertShown } from "../support/manual_output.ts";
import { freeUdpPort } from "../support/ports.ts";
import {
  kernelArgs,
  type ServerProcess,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { startProbe } from "./move_probe.ts";
import { connectionOf, interrupt, move, untilMovable } from "../support/move_command.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";

const DISRUPTIVE =
  /^(?:Bootstrap|Reset|Reboot|Shutdown|Etcd(?:Leave|Remove|Forfeit|Recover))|Upgrade|Install/;

async function define(server: ServerProcess, machines: readonly EmulatedMachine[]): Promise<void> {
  const { state } = server;
  const labels = { [LABEL_CLUSTER]: CLUSTER };
  const own = { labels, annotations: { [ANNOTATION_SECRETS]: "zone" } };
  await createCluster(state, machines.slice(0, -1).map(({ uuid }) => uuid));
  await createResource(state, ClusterMaintenance, CLUSTER, {
    spec: { controlPlaneWatch: "1s", networkTrial: "30s" },
  });
  for (const value of ["first-value", "second-value"]) {
    await withState(
      connectionOf(server),
      (_, channel) => writeSecrets(channel, CLUSTER, new Map([["zone", value]])),
    );
  }
  await createResource(state, ConfigPatch, "zone", {
    ...own,
    spec: { data: "machine:\n  nodeLabels:\n    zone: $(secret:zone)\n" },
  });
  const data =
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: once, namespace: default}\ndata:\n  zone: $(secret:zone)\n";
  await createResource(state, KubernetesManifestGroup, "once", {
    ...own,
    spec: { mode: Mode.ONE_TIME, data },
  });
  await createResource(state, MachineClass, "any", {
    spec: { matchLabels: ["omni.sidero.dev/arch"] },
  });
  await createResource(state, MachineSet, "one-pool", {
    labels: { ...labels, [LABEL_WORKER_ROLE]: "" },
    spec: { machineAllocation: { name: "any", machineCount: 1 } },
  });
  await createResource(state, ExtensionsConfiguration, "tools", {
    labels,
    spec: { extensions: ["siderolabs/iscsi-tools"] },
  });
  for (const machine of machines) machine.powerOn();
  for (const { uuid } of machines) await untilInventoried(state, uuid);
  await within(
    DEADLINE_MS,
    "the manifest is applied",
    async () =>
      (await findResource(state, KubernetesManifestGroupStatus, "once"))?.spec.objects[0]?.state ===
        "applied",
  );
}

/** What a move must keep. */
async function snapshot({ state }: ServerProcess, machines: readonly EmulatedMachine[]) {
  const types = [Cluster, ClusterMove, ClusterMaintenance, MachineSet, MachineSetNode, ConfigPatch];
  return {
    definition: (await Promise.all(types.map((type) => findResources(state, type)))).flat()
      .map(({ metadata: { id, labels, annotations }, spec }) => ({
        id,
        labels,
        annotations,
        spec,
      })),
    addresses: (await findResources(state, Link)).map(({ spec }) => spec.nodeSubnet),
    manifestAppliedMs: (await findResource(state, KubernetesManifestGroupStatus, "once"))?.spec
      .syncedMs,
    machines: machines.map(({ bootId, calls, config, meta }) => ({
      bootId,
      meta: [...meta],
      calls: [...calls].filter(([name]) => DISRUPTIVE.test(name)),
      config: config?.replace(/^(?:#|apiUrl:).*\n/gm, ""),
    })),
  };
}

async function restart(server: ServerProcess): Promise<void> {
  await server.end("SIGKILL");
  await server.start();
}

async function startSite(cleanup: AsyncDisposableStack) {
  const settings = { nodeTokens: { strict: true } };
  const a = cleanup.use(
    await startServerProcess({
      settings: {
        ...settings,
        site: {
          registryMirrors: [{ registry: "unused.example.org", endpoints: ["http://127.0.0.1:1"] }],
        },
      },
    }),
  );
  const b = cleanup.use(await startServerProcess({ settings }));
  const world = createWorld();
  const start = (query = "") =>
    cleanup.use(
      startTestMachine(a, world, {
        kernelArgs: kernelArgs(a.provisionPort, query),
        pace: paceAt(100),
        bindAddress: "127.0.0.1",
        startsOff: true,
      }),
    );
  const [first, second] = [start(), start()].sort((one, other) => one.uuid < other.uuid ? -1 : 1);
  assert.ok(first && second);
  const worker = start("&grpc_tunnel=true");
  const machines = [first, second, worker];
  await define(a, machines);
  await untilMovable(a, b);
  const before = await snapshot(a, machines);
  const probe = cleanup.use(await startProbe(first, worker));
  await probe.passes();
  const assertOn = async (home: ServerProcess, other: ServerProcess): Promise<void> => {
    await untilMovable(home, other);
    assert.deepEqual(await snapshot(home, machines), before);
    const { definition, addresses } = await snapshot(other, []);
    assert.deepEqual([definition, addresses], [[], []]);
    for (const { config } of machines) {
      assert.ok(config?.includes(`grpc://127.0.0.1:${home.provisionPort}`));
    }
    await probe.passes();
    console.log(probe.report());
  };
  return { a, b, first, second, worker, probe, assertOn };
}

type Site = Awaited<ReturnType<typeof startSite>>;

async function abortHalfway({ a, b, first, worker, assertOn }: Site): Promise<void> {
  await interrupt(b, a, `${worker.uuid}: connected`);
  for (const { state } of [a, b]) {
    const stored = await findResource(state, Cluster, CLUSTER);
    assert.ok(stored);
    await assert.rejects(
      replaceResource(state, Cluster, stored, { spec: stored.spec, annotations: {} }),
      /is moving/,
    );
    await assert.rejects(removeResource(state, Cluster, CLUSTER), /is moving/);
    await assert.rejects(removeResource(state, ConfigPatch, "zone"), /is moving/);
    await assert.rejects(removeResource(state, Link, worker.uuid), /is moving/);
  }
  await interrupt(b, a, `${first.uuid}: connected`, true);
  await assert.rejects(move(b, a), /is being aborted/);
  await interrupt(b, a, "has released", true);
  await move(b, a, { abort: true });
  await assertOn(b, a);
}

async function resumeEverywhere(
  { a, b, first, second, worker, probe, assertOn }: Site,
): Promise<void> {
  const config = await Deno.readTextFile(a.configPath);
  await interrupt(b, a, "stored on both");
  await Deno.writeTextFile(
    a.configPath,
    config.replace(/(advertisedEndpoint: "127.0.0.1:)\d+/, `$1${freeUdpPort()}`),
  );
  await restart(a);
  const running = first.config;
  assert.match(String(await move(b, a).catch(formatError)), /did not connect to .* WireGuard port/);
  await within(DEADLINE_MS, "the machine has returned", () => first.config === running);
  await Deno.writeTextFile(a.configPath, config);
  await restart(a);
  for (const machine of [first, worker, second]) {
    await interrupt(b, a, `${machine.uuid}: connected`);
    if (machine === worker) await restart(b);
    await probe.passes();
  }
  await interrupt(b, a, "has released");
  assert.match(String(await move(b, a, { abort: true }).catch(formatError)), /finish the move/);
  await interrupt(b, a, "has unlocked");
  await move(b, a);
  await assertOn(a, b);
}

async function rebootOnTarget({ a, b, worker }: Site): Promise<void> {
  await move(a, b);
  const keyOf = async () => (await findResource(b.state, Link, worker.uuid))?.spec.nodePublicKey;
  const key = await keyOf();
  worker.reboot();
  await within(
    DEADLINE_MS,
    "the worker is back",
    async () =>
      await keyOf() !== key &&
      (await findResource(b.state, Machine, worker.uuid))?.spec.connected === true,
  );
  assert.deepEqual(await a.state.list(Link), []);
}

Deno.test("a running cluster moves between two servers", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  const { a, b, assertOn } = site;
  const steps = {
    "it keeps its definition, and its machines keep running": async () => {
      const lines: string[] = [];
      for (const dryRun of [true, false]) {
        await move(a, b, { to: "west", dryRun }, (line) => void lines.push(line));
      }
      const printed = lines.join("\n").replace(new RegExp(`\\b${CLUSTER}\\b`, "g"), "prod");
      assertShown("docs/install/high-availability.md", "Dry run:", printed);
      await move(a, b);
      await assertOn(b, a);
    },
    "neither server accepts changes halfway, and an abort undoes the move": abortHalfway,
    "it resumes after a blocked port, killed servers and an interruption at each step":
      resumeEverywhere,
    "a machine whose image names the source joins the target after a reboot": rebootOnTarget,
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await t.step(name, () => step(site))) break;
  }
});
