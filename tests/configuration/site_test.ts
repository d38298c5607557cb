// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Changes the site settings of a server that has a running cluster and a free machine.

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { zstdCompressSync } from "node:zlib";
import { openChannel } from "../../cli/ctl/connect.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { createWorld } from "../../lab/world.ts";
import { PreviewService } from "../../proto/gen/batuta/preview_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import {
  ClusterMachineConfigStatus,
  MachineMaintenanceConfig,
} from "../../resources/config/machine_config.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { unzip } from "../../server/services/support/testing.ts";
import { exampleCa } from "../../talos/config/testing_site.ts";
import { CLUSTER, DEADLINE_MS, startTestMachine } from "../support/emulated_cluster.ts";
import { startServerProcess, within } from "../support/server_process.ts";
import { BATUTA } from "../support/program.ts";
import { bringUp, PACE } from "../support/talos_site.ts";

const OWN_DOCUMENT =
  "{apiVersion: v1alpha1, kind: StaticHostConfig, name: 192.0.2.7, hostnames: [own]}";

async function start(cleanup: AsyncDisposableStack) {
  const server = cleanup.use(await startServerProcess());
  const world = createWorld();
  const plane = cleanup.use(startTestMachine(server, world, { pace: PACE }));
  const inline = zstdCompressSync(OWN_DOCUMENT).toString("base64");
  const free = cleanup.use(startTestMachine(server, world, {
    talosVersion: "v1.13.9",
    kernelArgs: `${server.kernelArgs} talos.config.inline=${inline}`,
  }));
  await bringUp({ state: server.state, world, machines: [plane] }, 1);
  const ctl = async (line: string): Promise<string> => {
    const [program, ...args] = [...BATUTA, "ctl", ...line.split(" ")];
    const env = { BATUTA_ENDPOINT: `http://127.0.0.1:${server.apiPort}` };
    const { stdout, stderr } = await new Deno.Command(program ?? "", { args, env }).output();
    return new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  };
  const applied = async () =>
    (await findResource(server.state, ClusterMachineConfigStatus, plane.uuid))?.spec
      .clusterMachineConfigSha256;
  return { server, plane, free, ctl, applied, before: await applied(), boot: plane.bootId };
}

type Site = Awaited<ReturnType<typeof start>>;

async function restartWithSite({ server, plane, free, applied, before, boot }: Site) {
  const caBundle = `${server.configPath}.pem`;
  await Deno.writeTextFile(caBundle, await exampleCa());
  const site = {
    caBundle,
    registryMirrors: [{ registry: "quay.io", endpoints: ["https://mirror.example.org"] }],
    timeServers: ["ntp.example.org"],
    proxy: { url: "http://proxy.example.org:3128", username: "site", password: "zq9wk4 p@ss" },
  };
  await server.end("SIGTERM");
  await Deno.writeTextFile(server.configPath, `site: ${JSON.stringify(site)}\n`, { append: true });
  await server.start();
  await within(
    DEADLINE_MS,
    "the free machine has the site settings",
    async () => await findResource(server.state, MachineMaintenanceConfig, free.uuid) !== undefined,
  );
  match(free.config ?? "", /192\.0\.2\.7[^]*BEGIN CERT[^]*mirror\.example\.org[^]*ntp\.example/);
  doesNotMatch(free.config ?? "", /proxy/);
  strictEqual(free.view().stage, "maintenance");
  strictEqual(await applied(), before);
  strictEqual(plane.bootId, boot);
}

async function preview({ ctl, applied, before }: Site) {
  match(await ctl("site status"), /one +none +1 +yes/);
  const plan = await ctl(`site apply ${CLUSTER} --dry-run`);
  match(plan, /\+ +https_proxy: http:\/\/site:\$\(secret:_site-proxy@1\)@proxy/);
  match(plan, /reboot/);
  doesNotMatch(plan, /zq9wk4/);
  match(
    await ctl(`site apply ${CLUSTER} --revision 7`),
    /spec.revision must be "none" or a number/,
  );
  strictEqual(await applied(), before);
}

async function rollOut({ server, plane, ctl, boot }: Site) {
  match(await ctl(`site apply ${CLUSTER}`), /uses site revision 1/);
  await plane.until(
    ({ isReady }) => isReady && plane.bootId !== boot,
    AbortSignal.timeout(DEADLINE_MS),
  );
  match(plane.config ?? "", /https_proxy: http:\/\/site:zq9wk4%20p%40ss@proxy/);
  const status = await findResource(server.state, ClusterMachineConfigStatus, plane.uuid);
  ok(status);
  doesNotMatch([status.spec.redactedCurrentMachineConfig, ...server.logLines].join(), /zq9wk4/);
  match(await ctl(`site apply ${CLUSTER} --revision none --dry-run`), /- +https_proxy/);
}

async function hidePassword({ server, plane }: Site) {
  const channel = await openChannel({ endpoint: `http://127.0.0.1:${server.apiPort}` });
  using _ = { [Symbol.dispose]: () => channel.close() };
  const traced = await createClient(PreviewService, channel).machineConfig({ machine: plane.uuid });
  const parts = await Array.fromAsync(
    createClient(ManagementService, channel).getSupportBundle({ cluster: CLUSTER }),
  );
  const files = await unzip(Buffer.concat(parts.map(({ bundleData }) => bundleData)));
  for (const text of [traced.text, Buffer.concat(Object.values(files)).toString()]) {
    match(text, /proxy\.example\.org/);
    doesNotMatch(text, /zq9wk4/);
  }
}

const STEPS = {
  "a restart changes the free machine, and not the cluster": restartWithSite,
  "a preview shows the difference and the reboot, without the password": preview,
  "the cluster takes the revision through a rollout": rollOut,
  "the shown configuration and a support bundle hide the password": hidePassword,
};

Deno.test("site settings reach a running cluster only on request", async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await start(cleanup);
  for (const [name, step] of Object.entries(STEPS)) {
    if (!await test.step(name, () => step(site))) break;
  }
});
