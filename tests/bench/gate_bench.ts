// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the CPU time that authentication and authorization add to an API call. Each call has its
 * own signature.
 *
 * @module
 */

import process from "node:process";
import { enrol } from "../../access/accounts/testing.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import type { CallContext } from "../../lib/rpc/grpc/service.ts";
import type { AuthMode } from "../../server/api/authorizer.ts";
import { ANYBODY } from "../../server/api/testing.ts";
import { grant, startAuthTestServer } from "../../server/api/testing_auth_server.ts";
import { median, report, sized } from "./figures.ts";

const path = "/cosi.resource.State/Get";
const CALLS = sized(2000, 200);

async function measure(name: string, mode: AuthMode, role: Role, repeats = 1): Promise<void> {
  await using server = startAuthTestServer({ mode });
  const { state, authorizer } = server;
  await putResource(state, Cluster, { id: "c0", spec: {} });
  await grant(
    state,
    ...Array.from(
      { length: 1000 },
      (_, at): [string, Role, string] => [`u${at % 100}`, "Reader", `c${at}`],
    ),
  );
  const { sign } = await enrol(state, "u0", role);
  const ref = refOf(Cluster, "c0");
  const signed = await Promise.all(Array.from(
    { length: CALLS },
    async (_, at) => (await sign(path, Metadata.from({ uid: `${at}` }))).toFields(),
  ));
  const rounds = await Array.fromAsync({ length: 7 }, async () => {
    const calls = signed.map((fields) =>
      ({ ...ANYBODY, path, metadata: new Metadata(fields) }) as CallContext
    );
    const start = process.cpuUsage();
    for (let count = 0; count < repeats; count++) {
      for (const call of calls) {
        const admitting = authorizer.admit(call);
        if (admitting !== undefined) await admitting;
        authorizer.allow(call, "get", ref);
      }
    }
    const { user, system } = process.cpuUsage(start);
    return (user + system) / CALLS / repeats;
  });
  report(name, median(rounds), "µs");
}

await measure("anonymous call: admitted and allowed", "loopback", "None", 200);
await measure("signed call: verified and allowed by role", "accounts", "Reader");
await measure("signed call: verified and allowed by a policy of 1000 rules", "accounts", "None");

/** Measures one pass of the reauthorization of all open streams, which runs four times a second. */
async function measureReview(name: string, role: Role): Promise<void> {
  await using server = startAuthTestServer();
  const { state, authorizer } = server;
  await grant(state, ["u", "Reader", "a"], ["u", "Operator", "b"]);
  const metadata = await (await enrol(state, "u", role)).sign(path, new Metadata());
  for (let count = 0; count < 1000; count++) {
    const call = { ...ANYBODY, path, metadata } as CallContext;
    await authorizer.admit(call, true);
    authorizer.allow(call, "watch", Cluster);
    authorizer.filterOf(call, Cluster);
  }
  const stop = new AbortController();
  const start = process.cpuUsage();
  // Each call of `run` starts with one pass.
  const runs = Array.from({ length: 200 }, () => authorizer.run(state, stop.signal));
  const { user, system } = process.cpuUsage(start);
  stop.abort();
  await Promise.all(runs);
  report(name, (user + system) / runs.length / 1000, "ms");
}

await measureReview("1000 open watches checked again, by role", "Reader");
await measureReview("1000 open watches checked again, by policy", "None");
