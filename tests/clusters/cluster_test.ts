// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { APPLY_DRY_RUN } from "../../lab/api/apply.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { startDevice } from "../../link/device/device.ts";
import { runOverGrpc } from "../../link/grpc/wireguard_over_grpc.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { generateKey } from "../../link/wireguard/keys.ts";
import { ProvisionService } from "../../proto/gen/siderolink/link_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus, ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import {
  JOIN_TOKEN,
  listResources,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { batutaCommand } from "../support/program.ts";
import { fullTest } from "../support/full_tier.ts";
import { unprotect } from "../support/unprotect.ts";

/** Machines of one world can be in one cluster. */
const WORLD = createWorld(() => Date.now());

/** How often a configuration was applied to a machine, excluding dry runs. */
function appliedTimes({ calls }: EmulatedMachine): number {
  return (calls.get("ApplyConfiguration") ?? 0) - (calls.get(APPLY_DRY_RUN) ?? 0);
}

fullTest("a machine joins, becomes a cluster of one node and is reset", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  const { state } = server;
  await untilInventoried(state, machine.uuid);
  await createCluster(state, [machine.uuid]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  strictEqual(machine.view().stage, "running");

  await unprotect(state, CLUSTER);
  await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: CLUSTER });
  await within(
    DEADLINE_MS,
    "the machine is in maintenance",
    () => machine.view().stage === "maintenance",
  );
  strictEqual(machine.config, undefined);
  const derived = [
    ClusterStatus,
    ClusterBootstrapStatus,
    ClusterMachine,
    ClusterMachineStatus,
    ClusterMachineConfigStatus,
    LoadBalancerConfig,
    MachineSet,
    MachineSetNode,
    MachineSetStatus,
  ];
  await within(DEADLINE_MS, "everything derived is gone", async () => {
    const left = await Promise.all(derived.map((type) => listResources(state, type)));
    return left.flat().length === 0;
  });
  const called = ["ApplyConfiguration", "Bootstrap", "Reset"];
  deepStrictEqual(called.map((name) => machine.calls.get(name)), [1, 1, 1]);
});

fullTest("three control planes and two workers become a cluster and are reset", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  const machines = Array.from({ length: 5 }, () => startTestMachine(server, WORLD));
  await using cleanup = new AsyncDisposableStack();
  for (const machine of machines) cleanup.use(machine);
  for (const { uuid } of machines) await untilInventoried(state, uuid);
  const [controlPlanes, workers] = [machines.slice(0, 3), machines.slice(3)];
  await createCluster(
    state,
    controlPlanes.map(({ uuid }) => uuid),
    workers.map(({ uuid }) => uuid),
  );
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  const [status] = await listResources(state, ClusterStatus);
  deepStrictEqual([status?.spec.machines?.total, status?.spec.machines?.healthy], [5, 5]);

  // One control plane leaves, and removes its own etcd member.
  const leaving = controlPlanes[2];
  await state.teardownAndDestroy({
    namespace: "default",
    type: MachineSetNode.type,
    id: leaving?.uuid ?? "",
  });
  await within(
    DEADLINE_MS,
    "the machine is in maintenance",
    () => leaving?.view().stage === "maintenance",
  );
  strictEqual(leaving?.calls.get("EtcdLeaveCluster"), 1);
  await within(DEADLINE_MS, "the cluster is ready again", () => isReady(state));

  await unprotect(state, CLUSTER);
  await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: CLUSTER });
  await within(
    DEADLINE_MS,
    "all machines are in maintenance",
    () => machines.every((machine) => machine.view().stage === "maintenance"),
  );
  const bootstraps = machines.map((machine) => machine.calls.get("Bootstrap") ?? 0);
  strictEqual(bootstraps.reduce((sum, count) => sum + count), 1);
  deepStrictEqual(machines.map((machine) => machine.calls.get("Reset")), [1, 1, 1, 1, 1]);
});

fullTest("a server that was killed resumes its work after a restart", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  const { state } = server;
  await untilInventoried(state, machine.uuid);
  await createCluster(state, [machine.uuid]);
  await within(
    DEADLINE_MS,
    "the configuration is applied",
    () => appliedTimes(machine) === 1,
  );
  await server.end("SIGKILL");
  await server.start();
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  strictEqual(appliedTimes(machine), 1);
  strictEqual(machine.calls.get("Bootstrap"), 1);

  // Again, with everything running: the tunnel comes back and nothing is done twice.
  await server.end("SIGKILL");
  await server.start();
  await within(DEADLINE_MS, "the machine is connected", async () => {
    const links = await listResources(state, Link);
    return links.some(({ spec }) => spec.connected);
  });
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  strictEqual(appliedTimes(machine), 1);
  strictEqual(machine.calls.get("Bootstrap"), 1);
});

fullTest("the kernel log of a machine can be read, without the join token", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  await untilInventoried(server.state, machine.uuid);
  let text = "";
  // The log uses its own connection, and may arrive after the inventory.
  await within(DEADLINE_MS, "the command line of the kernel is in the log", async () => {
    const { success, stdout } = await batutaCommand({
      args: [
        ...["ctl", "logs", machine.uuid, "--raw"],
        ...["--endpoint", `http://127.0.0.1:${server.apiPort}`],
      ],
      env: { DENO_NO_UPDATE_CHECK: "1" },
    }).output();
    strictEqual(success, true);
    text = new TextDecoder().decode(stdout);
    return text.includes("jointoken=REDACTED");
  });
  strictEqual(text.includes(JOIN_TOKEN), false);
  await server.end("SIGTERM");
  const stored = await Deno.readTextFile(server.configPath.replace(/[^/]+$/, "machines.sqlite"));
  strictEqual(stored.includes("jointoken="), false, "the stored log is encrypted");
});

Deno.test("a server stops cleanly on SIGTERM while machines are connected", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  await untilInventoried(server.state, machine.uuid);
  strictEqual(await server.end("SIGTERM"), 0);
  strictEqual(server.logLines.some((line) => line.includes("server stopped")), true);
});

Deno.test("provision refuses wrong tokens and malformed requests, and writes nothing", async () => {
  await using server = await startServerProcess();
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.provisionPort, signal }),
    authority: "provision",
  });
  const client = createClient(ProvisionService, channel);
  const valid = {
    nodeUuid: "0c9f4e1e-52a4-4c0c-9a43-0b7f7c1d0001",
    nodePublicKey: generateKey().publicKey,
    joinToken: JOIN_TOKEN,
  };
  const refusals = [
    [{ ...valid, joinToken: "wrong" }, "permissionDenied"],
    [{ ...valid, joinToken: "" }, "permissionDenied"],
    [{ ...valid, joinToken: "v2:bm90IGpzb24=" }, "permissionDenied"],
    [{ ...valid, nodePublicKey: "short" }, "invalidArgument"],
    [{ ...valid, nodeUuid: "not a uuid" }, "invalidArgument"],
  ] as const;
  try {
    for (const [request, code] of refusals) {
      await rejects(
        client.provision(request),
        (error) => error instanceof CodedError && error.code === code,
      );
    }
    deepStrictEqual(await listResources(server.state, Link), []);
    deepStrictEqual(await listResources(server.state, Machine), []);

    const reply = await client.provision(valid);
    // A repeated request gets the same reply. A machine repeats it for every endpoint.
    deepStrictEqual(await client.provision(valid), reply);
    strictEqual((await listResources(server.state, Link)).length, 1);
  } finally {
    channel.close();
  }
});

fullTest("a machine joins over gRPC when UDP is blocked", async () => {
  await using server = await startServerProcess();
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.provisionPort, signal }),
    authority: "provision",
  });
  const stop = new AbortController();
  const key = generateKey();
  const nodeUuid = "0c9f4e1e-52a4-4c0c-9a43-0b7f7c1d0002";
  const reply = await createClient(ProvisionService, channel).provision({
    nodeUuid,
    nodePublicKey: key.publicKey,
    joinToken: JOIN_TOKEN,
    wireguardOverGrpc: true,
  });
  const endpoint = reply.grpcPeerAddrPort;
  deepStrictEqual(reply.serverEndpoint, [endpoint]);
  const device = await startDevice({
    privateKey: key.privateKey,
    port: 0,
    bindAddress: "127.0.0.1",
    address: reply.nodeAddressPrefix.replace(/\/.*$/, ""),
    log: silentLogger,
  });
  const { packets } = device;
  const relaying = runOverGrpc({ channel, packets, endpoint, signal: stop.signal }).catch(() => {});
  try {
    await device.peers.put("server", {
      publicKey: reply.serverPublicKey,
      allowedIp: reply.serverAddress,
      endpoint,
      keepaliveSeconds: 25,
    });
    // The kernel log port stands for all of the server's ports inside the tunnel.
    const stream = await device.net.dial(reply.serverAddress, 8092);
    stream.close();
    await within(DEADLINE_MS, "the link is connected", async () => {
      const links = await listResources(server.state, Link);
      return links.some(({ metadata, spec }) => metadata.id === nodeUuid && spec.connected);
    });
  } finally {
    stop.abort();
    channel.close();
    await relaying;
    await device.close();
  }
});
