// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests the unmodified `omnictl` against a server that requires authentication. @module */

import { deepEqual, doesNotMatch, equal, fail, match } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { startSecured } from "../support/secured_server.ts";
import { unprotect } from "../support/unprotect.ts";

const POLICY = fileURLToPath(new URL("../../docs/examples/access_policy.yaml", import.meta.url));

/** Runs the client with these variables. */
type Client = (
  args: readonly string[],
  env: Record<string, string>,
) => Promise<{ code: number; out: string; errors: string }>;

function templateOf(name: string, digit: number): string {
  const machine = `1d4f0c6e-0000-4000-8000-00000000000${digit}`;
  const patches = [{ name: "own", inline: { machine: { env: { A: "b" } } } }];
  return [
    {
      kind: "Cluster",
      name,
      kubernetes: { version: "v1.34.1" },
      talos: { version: "v1.12.11" },
      patches,
    },
    { kind: "ControlPlane", machines: [machine], patches },
    { kind: "Machine", name: machine, patches },
  ].map((document) => JSON.stringify(document)).join("\n---\n");
}

/** Tests accounts, keys and the access policy, then a cluster's life cycle with a scoped role. */
export async function managesAccounts(client: Client, home: string): Promise<void> {
  await using server = await startSecured({
    infraProviders: [{ id: "p" }],
    talosVersions: [{ version: "1.12.11", kubernetes: ["1.34.1"] }],
  });
  const admin = (await server.as("root", "Admin")).serviceKey;
  const run = async (key: string, line: string | string[], expected = 0): Promise<string> => {
    const env = {
      OMNI_ENDPOINT: server.endpoint,
      ...key !== "" && { OMNI_SERVICE_ACCOUNT_KEY: key },
    };
    const { code, out, errors } = await client(
      typeof line === "string" ? line.split(" ") : line,
      env,
    );
    equal(code, expected, `omnictl ${line}: ${errors}${out}`);
    return out + errors;
  };
  const keyIn = (output: string): string => /_KEY=(.*)/.exec(output)?.[1] ?? fail(output);
  match(await run("", "get clusters", 1), /Unauthenticated/);
  await run(admin, "user create a@example.com --role Reader");
  await run(admin, "user set-role a@example.com --role Operator");
  match(await run(admin, "user list"), /a@example.com +Operator/);
  await run(admin, "user delete a@example.com");
  await run(admin, "serviceaccount create ci --use-user-role=false --role None");
  const ci = keyIn(await run(admin, "serviceaccount renew ci"));
  const created = keyIn(await run(admin, "infraprovider create q"));
  match(await run(admin, "infraprovider list"), /^p +false[^]*^q +false/m);
  await run(created, "get machinerequests -n infra-provider");
  await run(admin, "infraprovider delete q");
  await run(created, "get machinerequests -n infra-provider", 1);
  match(await run(admin, "infraprovider delete p", 1), /infraProviders in the server/);
  const provider = keyIn(await run(admin, "infraprovider renewkey p"));
  match(await run(provider, "get clusters", 1), /providers are not allowed/);
  match(await run(admin, "serviceaccount list"), /ci +None[^]*infra-provider:p +InfraProvider/);
  match(await run(ci, "get clusters", 1), /needs the role Reader, and "ci" has None/);
  await run(admin, ["apply", "-f", POLICY]);
  for (const [digit, name] of ["dev-1", "foreign"].entries()) {
    await Deno.writeTextFile(`${home}/${name}.yaml`, templateOf(name, digit));
  }
  await run(admin, "cluster template sync -f foreign.yaml");
  await run(ci, "cluster template sync -f dev-1.yaml");
  const patches = await run(ci, "get configpatches");
  match(patches, /dev-1/);
  doesNotMatch(patches, /foreign/);
  match(await run(ci, "cluster template export -c dev-1"), /A: b/);
  match(await run(ci, "cluster status dev-1 --wait 0", 1), /"dev-1-control-planes" .*Not Ready/);
  match(await run(ci, "cluster delete foreign", 1), /PermissionDenied/);
  await unprotect(server.state, "dev-1");
  await run(ci, "cluster template delete -f dev-1.yaml");
  deepEqual(server.state.snapshot(Cluster).map(({ metadata }) => [metadata.id, metadata.phase]), [[
    "foreign",
    "running",
  ]]);
  await run(admin, "serviceaccount destroy ci");
  match(await run(ci, "get clusters", 1), /Unauthenticated/);
}
