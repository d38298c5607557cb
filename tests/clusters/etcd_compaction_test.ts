// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, rejects, strictEqual } from "node:assert/strict";
import { clear } from "../../controllers/safety/guards/guards.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { startChild } from "../../lib/base/child.ts";
import { reservePort } from "../../lib/base/port.ts";
import { Secret } from "../../lib/base/redact.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { generateBundle } from "../../talos/config/secrets/bundle.ts";
import { issueMachineServerCertificate } from "../../talos/config/secrets/certificates.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import { etcdCompactionCalls } from "../../talos/etcd_compaction.ts";
import { within } from "../support/server_process.ts";

const programs = findKubernetesPrograms();
const TIMEOUT_MS = 60_000;

Deno.test("etcd with Talos's TLS settings accepts a compaction (needs Kubernetes and etcd)", {
  ignore: programs === undefined,
}, async () => {
  ok(programs);
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const nowMs = Date.now();
  const { certs } = await generateBundle({ contract: parseContract("v1.12"), nowMs });
  const served = await issueMachineServerCertificate(certs.etcd, {
    dnsNames: ["localhost"],
    nowMs,
  });
  for (const [name, text] of Object.entries({ ca: certs.etcd.crt, ...served })) {
    await Deno.writeTextFile(`${directory}/${name}`, text);
  }
  const port = await reservePort();
  const [client, peer] = [`https://127.0.0.1:${port}`, `http://127.0.0.1:${await reservePort()}`];
  const etcd = startChild(programs.etcd, [
    ...[`--data-dir=${directory}/data`, `--initial-cluster=default=${peer}`],
    ...[`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`],
    ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
    ...[`--cert-file=${directory}/crt`, `--key-file=${directory}/key`],
    ...["--client-cert-auth", `--trusted-ca-file=${directory}/ca`],
  ], { endsBy: "KILL" });
  cleanup.defer(etcd.close);
  const { etcdCompact } = etcdCompactionCalls({
    dial: () => dialTcp({ hostname: "127.0.0.1", port }),
  });
  const target = clear(
    { machineId: "a", address: "::1", boot: "" },
    { operation: "powerForced" },
    {},
  );
  const { signal } = new AbortController();
  const compact = ({ crt, key }: CertificateAndKey) =>
    etcdCompact(target, { ca: { crt, key: new Secret(key) }, signal, timeoutMs: TIMEOUT_MS });

  await within(
    TIMEOUT_MS,
    "etcd is compacted",
    () => compact(certs.etcd).then((answer) => answer === "compacted", () => false),
  );
  strictEqual(await compact(certs.etcd), "unchanged");
  await rejects(compact(certs.k8s));
});
