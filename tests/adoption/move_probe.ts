// SPDX-License-Identifier: AGPL-3.0-or-later

/** Calls Kubernetes from a worker through the cluster's endpoint, as a kubelet without KubePrism does. @module */

import assert from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";

/** A running probe. */
export interface Probe extends AsyncDisposable {
  /** Waits for the success of a request that starts from now on. */
  passes(): Promise<void>;
  /** Describes the requests since the last report. */
  report(): string;
}

/** Starts requests in a loop, each on a new connection. */
export async function startProbe(
  controlPlane: EmulatedMachine,
  worker: EmulatedMachine,
): Promise<Probe> {
  const { endpoint = "", kubernetesCa } = configFacts(parseDocuments(controlPlane.config ?? ""));
  const ca = { crt: kubernetesCa?.crt ?? "", key: kubernetesCa?.key ?? "" };
  const { crt: cert, key } = await issueKubernetesAdminCertificate(ca, { nowMs: Date.now() });
  const [host, port] = [SERVER_TUNNEL_ADDRESS, Number(new URL(endpoint).port)];
  const request = async (): Promise<void> => {
    const signal = AbortSignal.timeout(10_000);
    const stream = await worker.dial({ host, port }, signal);
    using _ = { [Symbol.dispose]: () => stream.close() };
    signal.addEventListener("abort", () => stream.close());
    const tls = await wrapTlsClient(stream, {
      ca: ca.crt,
      cert,
      key,
      alpn: ["http/1.1"],
      verifyAddress: host,
    });
    using _tls = { [Symbol.dispose]: () => tls.close() };
    await tls.write(
      new TextEncoder().encode("GET /api/v1/nodes HTTP/1.1\r\nhost: kubernetes\r\n\r\n"),
    );
    const reply = new Uint8Array(1024);
    await tls.read(reply);
    assert.match(new TextDecoder().decode(reply), /^HTTP\/1.1 200/);
  };
  const stop = new AbortController();
  let [passed, failed, longestMs, lastMs] = [0, 0, 0, Date.now()];
  const running = (async () => {
    for (; !stop.signal.aborted; await systemClock.sleep(250, stop.signal)) {
      await request().then(() => {
        [passed, longestMs, lastMs] = [
          passed + 1,
          Math.max(longestMs, Date.now() - lastMs),
          Date.now(),
        ];
      }, () => failed++);
    }
  })();
  return {
    passes() {
      const before = passed;
      return within(DEADLINE_MS, "the worker reaches Kubernetes", () => passed > before + 1);
    },
    report() {
      const text =
        `${passed} requests passed and ${failed} failed; longest time between two answers: ${longestMs} ms`;
      [passed, failed, longestMs] = [0, 0, 0];
      return text;
    },
    [Symbol.asyncDispose]() {
      stop.abort();
      return running;
    },
  };
}
