// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Kills the server, and boots a cluster from the configurations that it has given out.

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { ClusterIndependence, verdictOf } from "../../resources/risk/independence.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import { DEADLINE_MS, isReady, untilInventoried } from "../support/emulated_cluster.ts";
import { ctl, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

const SERVER = "fdae:41e4:649b:9303::1";

/** Proves by the certificate that the server's port 6443 leads the worker to its own cluster. */
async function callThroughServer(worker: EmulatedMachine): Promise<void> {
  const ca = configFacts(parseDocuments(worker.config ?? "")).kubernetesCa?.crt ?? "";
  const plain = await worker.dial({ host: SERVER, port: 6443 }, AbortSignal.timeout(DEADLINE_MS));
  (await wrapTlsClient(plain, { ca, verifyAddress: "127.0.0.1", alpn: ["http/1.1"] })).close();
}

Deno.test("an encrypted cluster with TPM keys boots without the server and a time server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, startMachine } = await startSite(cleanup, 0, {
    machine: { isAirGapped: true, hasImageCache: true, hasSecureBootMedia: true },
    settings: { kms: { enabled: true } },
  });
  // Media that somebody else has signed would wait for an approval.
  const body = "customization: {}";
  const reply = await fetch(`${server.factory.url}/schematics`, { method: "POST", body });
  const { id: schematic } = await reply.json();
  const machines = [1, 2].map((at) => startMachine({ hardware: hardwareOf("tpm", at), schematic }));
  const [plane = "", worker = ""] = machines.map(({ uuid }) => uuid);
  for (const id of [plane, worker]) await untilInventoried(state, id);
  const run = async (...args: string[]): Promise<string> => {
    const [code, output] = await ctl(server, ...args);
    strictEqual(code, 0, output);
    return output;
  };
  const create = ["cluster", "create", "one", `--control-planes=${plane}`, `--workers=${worker}`];
  match(
    await run(...create, "--disk-encryption", "--dry-run"),
    /will not boot without the server[^]*--tpm/,
  );
  doesNotMatch(
    await run(...create, "--disk-encryption", "--tpm", "--yes", "--no-wait"),
    /will not boot without the server/,
  );
  await within(DEADLINE_MS, "the cluster is ready, and boots without the server", async () => {
    const independence = (await findResource(state, ClusterIndependence, "one"))?.spec;
    return independence?.machines === 2 && verdictOf(independence) === "yes" &&
      await isReady(state);
  });
  for (const machine of machines.slice(1)) await callThroughServer(machine);

  await server.end("SIGKILL");
  for (const machine of machines) await machine.powerOff();
  for (const machine of machines) machine.powerOn();
  for (const machine of machines) {
    await machine.until(
      ({ isReady, stage }) => isReady && stage === "running",
      AbortSignal.timeout(DEADLINE_MS),
    );
  }
});
