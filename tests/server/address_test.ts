// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** A cluster follows its server to another join URL, and is then detached from it. @module */

import assert from "node:assert/strict";
import { runUpdateImages } from "../../cli/ctl/address/address.ts";
import { runClusterSet } from "../../cli/ctl/settings/cluster_set.ts";
import { withState } from "../../cli/ctl/connect.ts";
import { runClusterExport } from "../../cli/ctl/export/export.ts";
import { createResource, removeResource } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { AddressService } from "../../proto/gen/batuta/address_pb.ts";
import { ClusterExportService } from "../../proto/gen/batuta/export_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { Link } from "../../resources/link/link.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createClient } from "../../lib/rpc/client.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { type ServerProcess, startServerProcess, within } from "../support/server_process.ts";

const WARNING = "no longer configured";

function connectionOf({ apiPort }: ServerProcess) {
  return { endpoint: `http://127.0.0.1:${apiPort}`, yes: true };
}

/** Restarts the server with a join port, and returns whether it warned about a dropped URL. */
async function restart(server: ServerProcess, port: number, former: readonly string[]) {
  const config = (await Deno.readTextFile(server.configPath))
    .replace(/^formerMachineApiUrls.*\n/m, "")
    .replace(/^machineApiAdvertisedUrl.*/m, `machineApiAdvertisedUrl: grpc://127.0.0.1:${port}`)
    .replace(/^ {2}bindAddress.*/m, `  bindAddress: "127.0.0.1:${port}"`);
  await Deno.writeTextFile(
    server.configPath,
    `${config}formerMachineApiUrls: ${JSON.stringify(former)}\n`,
  );
  await server.end("SIGTERM");
  const count = server.logLines.length;
  await server.start();
  const lines = () => server.logLines.slice(count).join("\n");
  await within(DEADLINE_MS, "it has started", () => lines().includes("server started"));
  return lines().includes(WARNING);
}

function untilUses(server: ServerProcess, ...expected: readonly string[]): Promise<void> {
  return withState(
    connectionOf(server),
    (_, channel) =>
      within(DEADLINE_MS, `the uses are "${expected}"`, async () => {
        const { uses } = await createClient(AddressService, channel).listUses({});
        return `${uses.map(({ kind, served }) => `${kind} ${served}`)}` === `${expected}`;
      }),
  );
}

async function detach(server: ServerProcess, machine: EmulatedMachine): Promise<void> {
  const folder = await Deno.makeTempDir();
  await using _ = { [Symbol.asyncDispose]: () => Deno.remove(folder, { recursive: true }) };
  const options = { ...connectionOf(server), to: folder, detach: true, timeout: "4m" };
  await assert.rejects(
    runClusterExport(CLUSTER, options),
    /batuta ctl cluster set one --control-plane-endpoint URL/,
  );
  await runClusterSet(CLUSTER, { ...options, controlPlaneEndpoint: machine.hardware.address });
  await withState(
    options,
    (_, channel) =>
      within(
        DEADLINE_MS,
        "the endpoint is rolled out",
        async () =>
          machine.config?.includes(`${machine.hardware.address}:6443`) === true &&
          (await createClient(ClusterExportService, channel).checkDetach({ cluster: CLUSTER }))
              .blockers.length === 0,
      ),
  );
  const { bootId } = machine;
  await runClusterExport(CLUSTER, options);
  assert.deepEqual([await server.state.list(Cluster), machine.bootId], [[], bootId]);
  assert.doesNotMatch(machine.config ?? "", /SideroLinkConfig/);
  assert.match(machine.config ?? "", /service-account-issuer: https:\/\/\[fdae:/);
  const [schematic] = Deno.readDirSync(`${folder}/schematics`);
  assert.doesNotMatch(
    await Deno.readTextFile(`${folder}/schematics/${schematic?.name}`),
    /siderolink/,
  );
}

Deno.test("a cluster moves to a new address of the server, and leaves the server", async (t) => {
  await using server = await startServerProcess();
  const [old, port] = [`grpc://127.0.0.1:${server.provisionPort}`, freeTcpPort()];
  // The machine listens on the standard ports, so its address must be unique on this host.
  const hardware = hardwareOf("address", 1, { address: `127.255.${port >> 8}.${port & 255 || 1}` });
  await using machine = startTestMachine(server, undefined, { hardware, pace: paceAt(100) });
  await untilInventoried(server.state, hardware.uuid);
  await createCluster(server.state, [hardware.uuid]);
  await createResource(server.state, ClusterMaintenance, CLUSTER, {
    spec: { controlPlaneWatch: "1s" },
  });
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(server.state));
  const { bootId } = machine;

  await t.step(
    "the cluster gets the new URL without a reboot, and the former URL works",
    async () => {
      assert.equal(await restart(server, port, [old]), false);
      await untilUses(server, "image true");
      assert.equal(machine.bootId, bootId);
      await using late = startTestMachine(server, undefined, { pace: paceAt(100) });
      await untilInventoried(server.state, late.hardware.uuid);
      await untilUses(server, "image true", "image true");
      await late.close();
      await removeResource(server.state, Link, late.hardware.uuid);
    },
  );
  await t.step("the server warns about a URL that is dropped too early", async () => {
    assert.equal(await restart(server, port, []), true);
    await untilUses(server, "image false");
  });
  await t.step("the images get the new URL, and the former URL is dropped", async () => {
    await runUpdateImages(CLUSTER, connectionOf(server));
    await untilUses(server);
    assert.notEqual(machine.bootId, bootId);
    assert.equal(await restart(server, port, []), false);
  });
  await t.step("the cluster gets its own endpoint, and is detached", () => detach(server, machine));
});
