// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import {
  ApplyConfigurationRequest_Mode as Mode,
  MachineService,
} from "../proto/gen/talos/machine_pb.ts";
import { createChannel, createClient } from "../lib/rpc/client.ts";
import { dialTcp } from "../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";
import { parseTalosconfig } from "../talos/config/secrets/talosconfig.ts";
import { paceAt } from "./machine_core.ts";
import { startStandaloneCluster } from "./standalone.ts";
import { startTestServer } from "./testing.ts";
import { DEADLINE_MS, encode, failsWith, reach } from "./testing_machine.ts";

Deno.test("startStandaloneCluster() serves a talosconfig, and joins and leaves a server without a reboot", async () => {
  await using cleanup = new AsyncDisposableStack();
  const server = cleanup.adopt(await startTestServer(), (server) => server.close());
  const cluster = cleanup.use(await startStandaloneCluster({ workers: 1, pace: paceAt(500) }));
  const [controlPlane, worker] = cluster.machines;
  const { ca, client } = parseTalosconfig(cluster.talosconfig).contexts.get(cluster.name) ?? {};
  assert.ok(controlPlane && worker && ca && client);
  const apiAt = (hostname: string) => {
    const tls = { ca, cert: client.crt, key: client.key, verifyAddress: hostname, alpn: ["h2"] };
    const channel = createChannel({
      authority: hostname,
      scheme: "https",
      dial: async () => wrapTlsClient(await dialTcp({ hostname, port: 50000 }), tls),
    });
    return createClient(MachineService, cleanup.adopt(channel, () => channel.close()));
  };
  const api = apiAt(controlPlane.hardware.address);
  const apply = (text: string) =>
    api.applyConfiguration({ data: encode(text), mode: Mode.NO_REBOOT }, {
      metadata: { node: worker.hardware.address },
    });
  const { config = "", bootId } = worker;
  const url = /siderolink\.api=(\S+)/.exec(server.kernelArgs)?.[1];

  await apply(
    `${config}---\napiVersion: v1alpha1\nkind: SideroLinkConfig\napiUrl: ${url}\n`,
  );
  await reach(worker, () => true);
  await apply(config);
  await worker.until(({ address }) => address === "", AbortSignal.timeout(DEADLINE_MS));

  assert.equal(worker.bootId, bootId);
  assert.equal(worker.calls.get("ApplyConfiguration"), 2);
  assert.equal(controlPlane.calls.get("ApplyConfiguration"), undefined);
  await assert.rejects(
    api.version({}, { metadata: { node: "192.0.2.1" } }),
    failsWith("unavailable"),
  );
  await assert.rejects(
    apiAt(worker.hardware.address).version({}, {
      metadata: { node: controlPlane.hardware.address },
    }),
    failsWith("permissionDenied"),
  );
});
