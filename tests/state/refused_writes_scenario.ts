// SPDX-License-Identifier: AGPL-3.0-or-later

/** The program of `refused_writes_test.ts`. Its arguments are the kind of store and a seed. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { parse } from "yaml";
import { systemClock } from "../../lib/base/clock.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { createWorld } from "../../lab/world.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { NotificationService } from "../../proto/gen/batuta/notification_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { MachineService } from "../../proto/gen/talos/machine_pb.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import {
  CLUSTER,
  createCluster,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { listResources, within } from "../support/server_process.ts";
import { unprotect } from "../support/unprotect.ts";
import { startSite } from "./refused_writes_site.ts";
import { ViewService } from "../../proto/gen/batuta/view_pb.ts";

const CHANGING_CALLS =
  /^(?:ApplyConfiguration|Bootstrap|Etcd(?:Leave|Remove)|Re(?:boot|set)|Upgrade)/;

const [kind = "", seed] = Deno.args;
const random = seededRandom(Number(seed));
await using cleanup = new AsyncDisposableStack();
const receiver = cleanup.use(startReceiver());
const site = await startSite(cleanup, kind);
const { server, server: { state, channel } } = site;
const sizeOfLogs = await site.addMachineLogs();
const management = createClient(ManagementService, channel);
const world = createWorld(Date.now);
const boot = () => cleanup.use(startTestMachine(server, world, { pace: paceAt(200) }));
const [plane, worker] = [boot(), boot()];

function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  return within(90_000, what, () => Promise.try(holds).catch(() => false));
}

async function hasWait(code: string): Promise<boolean> {
  return (await listResources(state, ControllerWait)).some(({ spec }) => spec.code === code);
}

async function isDiagnosed(code: string): Promise<boolean> {
  const { findings } = await createClient(ViewService, channel).diagnose({});
  return findings.some((finding) => finding.code === code);
}

async function get(path: string): Promise<string> {
  const reply = await fetch(`http://127.0.0.1:${server.apiPort}${path}`);
  return `${reply.status} ${await reply.text()}`;
}

function changingCalls(): unknown {
  return [plane, worker].map(({ calls }) =>
    [...calls].filter(([name]) => CHANGING_CALLS.test(name))
  );
}

function countRecoveries(): number {
  return server.logLines.filter((line) => line.includes("accepts writes again")).length;
}

function isUnlocked(machine: EmulatedMachine): boolean {
  return machine.view().services.cri === "Running";
}

/** Runs `meanwhile` in an outage that begins at a random moment. It may end the outage itself. */
async function inOutage(meanwhile: () => Promise<void>): Promise<void> {
  await systemClock.sleep(1_500 * random());
  const notified = receiver.accepted.length;
  let recoveries: number | undefined;
  // The server frees space by itself, which may end the outage before it is reported.
  const keepFull = async (): Promise<true> => {
    if (recoveries === countRecoveries()) return true;
    recoveries = countRecoveries();
    site.fillDisk();
    await site.fillStore();
    return true;
  };
  await keepFull();
  match(await site.write(150_000) ?? "", /no space is left|space quota/);
  match(await get("/readyz"), /^200 ok/);
  await until(
    "the problem is shown",
    async () => await keepFull() && isDiagnosed("StateNotWritable"),
  );
  await until(
    "the notification is sent",
    async () =>
      await keepFull() &&
      receiver.accepted.slice(notified).some(({ body }) => body.includes("cannot write its state")),
  );
  await meanwhile();
  await until("the problem has ended", async () => !await hasWait("StateNotWritable"));
  strictEqual(await site.write(), undefined);
}

/** etcd grants no lease over its quota, so that server must wait. Its logs get a read-only disk. */
async function restartWithoutLease(): Promise<void> {
  await server.end("SIGTERM");
  site.remount("ro");
  const started = server.start();
  await until("it waits for its lease", async () => /^503 etcd refuses/.test(await get("/readyz")));
  site.freeStore();
  await started;
  await until("it accepts writes", async () => await site.write() === undefined);
  await until("the audit log is reported", () => hasWait("AuditLogNotWritable"));
  site.remount("rw");
}

async function restart(): Promise<void> {
  await server.end(random() < 0.5 ? "SIGKILL" : "SIGTERM");
  await server.start();
  // A shutdown frees the write-ahead log.
  site.fillDisk();
  await until("the server answers", async () => !!await findResource(state, Link, plane.uuid));
  await site.fillStore();
}

async function rebootPlane(): Promise<void> {
  await plane.powerOff();
  plane.powerOn();
  await until("the KMS has unlocked the disks", () => isUnlocked(plane));
  await until("the Talos proxy answers", async () => {
    const metadata = { context: CLUSTER, node: plane.uuid };
    const { messages } = await createClient(MachineService, channel).version({}, { metadata });
    return messages[0]?.version !== undefined;
  });
}

async function run(): Promise<void> {
  await createClient(NotificationService, channel).add({
    name: "on-call",
    settings: { type: "webhook", delaySeconds: 0 },
    credentials: { url: receiver.url },
  });
  site.fillDisk(7 << 20);
  await until("the warning", () => receiver.accepted.some(({ body }) => /almost full/.test(body)));
  ok(await isDiagnosed("DiskSpaceLow"));
  ok(sizeOfLogs() > 4e6);
  site.fillDisk(3 << 20);
  await until("old logs are deleted", () => sizeOfLogs() < 3e6);
  for (const { uuid } of [plane, worker]) await untilInventoried(state, uuid);
  site.freeDisk();

  await createCluster(state, [plane.uuid], [worker.uuid], { diskEncryption: true });
  await inOutage(() => Promise.resolve(site.free()));
  await until("the cluster is ready", () => isReady(state));
  ok(plane.disk.volumes?.STATE !== "xfs", "the disks are encrypted");
  const { kubeconfig } = await management.kubeconfig({
    serviceAccount: true,
    serviceAccountUser: "robot",
    serviceAccountTtl: { seconds: 3_600n },
    serviceAccountGroups: ["system:masters"],
  }, { metadata: { context: CLUSTER } });
  const { clusters: [{ cluster }], users: [{ user }] } = parse(
    new TextDecoder().decode(kubeconfig),
  );
  using client = Deno.createHttpClient({ caCerts: [atob(cluster["certificate-authority-data"])] });

  const data = 'machine:\n  sysctls:\n    vm.swappiness: "7"\n';
  await putResource(state, ConfigPatch, {
    id: "p",
    labels: { [LABEL_CLUSTER]: CLUSTER },
    spec: { data },
  });
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(MachineSetNode, worker.uuid));
  let newMachine: EmulatedMachine | undefined;
  await inOutage(async () => {
    const logged = server.logLines.length;
    if (kind === "sqlite") await restart();
    await until("calls in progress have ended", async () => {
      const waits = (await listResources(state, ControllerWait)).map(({ spec }) => spec);
      return waits.some(({ code }) => code === "StateNotWritable") &&
        !waits.some(({ state, controller }) =>
          state === "acting" && /^(?:config|upgrade)/.test(controller)
        );
    });
    const [calls, recoveries] = [changingCalls(), countRecoveries()];
    const { uuid } = newMachine = boot();
    await rebootPlane();
    await rebootPlane();
    if (kind === "sqlite" && Number(seed) % 2 === 0) {
      await restart();
      await rebootPlane();
    }
    await until("the Kubernetes proxy answers", async () => {
      const headers = { authorization: `Bearer ${user.token}` };
      const reply = await fetch(`${cluster.server}/api/v1/nodes`, { client, headers });
      return (await reply.json()).items.length > 0;
    });
    const port = Number((await findResource(state, LoadBalancerConfig, CLUSTER))?.spec.bindPort);
    await until("the load balancer accepts", async () => {
      (await plane.dial({ host: SERVER_ADDRESS, port }, AbortSignal.timeout(30_000))).close();
      return true;
    });
    await until(
      "a new machine is refused",
      async () => /"readOnly"} [1-9]/.test(await get("/metrics")),
    );
    const link = await findResource(state, Link, uuid);
    // A small write may still fit into the last pages, and a call may follow it.
    if (countRecoveries() === recoveries) {
      deepStrictEqual([link, changingCalls()], [undefined, calls]);
    }
    // A stopping server logs the audit events that it could not store.
    const lines = server.logLines.slice(logged).filter((line) => !line.includes("event_type"));
    ok(lines.length < 100, "the log is not flooded");
    if (kind === "etcd") await restartWithoutLease();
    site.free();
  });
  await until(
    "the new machine has joined",
    async () => !!await findResource(state, Link, newMachine?.uuid ?? ""),
  );
  if (kind !== "etcd") {
    await until("the audit log has the unlocking", async () => {
      const events = management.readAuditLog({ search: "KMSService/Unseal" });
      return (await Array.fromAsync(events)).length > 0;
    });
  } else {
    // The restart has forgotten the key of this boot.
    await plane.powerOff();
    plane.powerOn();
  }
  await until("the patch is applied", () => plane.config?.includes("vm.swappiness") === true);
  await until("the worker is wiped", () => worker.view().stage === "maintenance");

  await server.end("SIGKILL");
  await server.start();
  await until("the server answers", async () => !!await findResource(state, Link, plane.uuid));
  const stored = (await state.list(MachineClass)).map(({ metadata }) => metadata.id);
  deepStrictEqual(new Set(stored), site.acknowledged);
}

try {
  await run();
} catch (error) {
  const waits = await listResources(state, ControllerWait).catch(() => []);
  console.error(
    waits.filter(({ spec }) => spec.state !== "declined").map(({ spec }) =>
      `${spec.controller}: ${spec.reason}`
    ).join("\n"),
  );
  console.error(server.logLines.slice(-40).join("\n"));
  throw error;
}
