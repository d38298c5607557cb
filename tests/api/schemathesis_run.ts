// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs Schemathesis against a new server, as an Admin. `schemathesis_test.ts` starts it in a network
 * namespace, because the server would call the random URLs that the requests contain.
 *
 * @module
 */

import { deepEqual, ok } from "node:assert/strict";
import { join } from "node:path";
import { createAccount } from "../../access/accounts/users.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { createClient as createJsonClient } from "../../client/client.js";
import { putResource } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startSecured } from "../support/secured_server.ts";

/** These verbs have the same code and parameters for every type, so a few types stand for all. */
const SKIPPED = "^(list|get|patch|delete)\\.(?!(clusters|configpatches|machineclasses|users)$)";

const MACHINE = "1d4f0c6e-0000-4000-8000-000000000001";

/** Random text rarely passes validation, so half of the strings name what exists. */
const WORDS = [
  ...["a", "a", "a", "a-w", MACHINE, MACHINE, "1", "1.12.11", "1.34.1", "1h", "Reader", "a=b"],
  ...["default", "clusters", Cluster.type, MachineSet.type, "machine: {}", "https://a.invalid"],
];

/** With IDs from replies, the run could revoke its own token or account. The timeout ends streams. */
const CONFIG = `
warnings = false
[generation]
with-security-parameters = false
database = "none"
[dictionaries.words]
values = ${JSON.stringify(WORDS)}
[generation.dictionaries]
string = { dictionary = "words", probability = 0.5 }
[phases.fuzzing.extra-data-sources]
responses = false
[parameters]
"query.timeoutSeconds" = 1
`;

deepEqual(Deno.networkInterfaces().map(({ name }) => name).filter((name) => name !== "lo"), []);
await using cleanup = new AsyncDisposableStack();
const cwd = await Deno.makeTempDir();
cleanup.defer(() => Deno.remove(cwd, { recursive: true }));
const factory = cleanup.use(await startImageFactory());
const server = cleanup.use(
  await startSecured({
    // Some requests make the server create its CA, by default under /var/lib/batuta.
    api: { bindAddress: "127.0.0.1:0", tls: { enabled: false }, directory: join(cwd, "api") },
    imageFactory: { baseUrl: factory.url, pxeBaseUrl: factory.url },
  }),
);
await createAccount(server.state, { identity: "fuzz", role: "Admin" });
const { channel } = await server.as("admin@example.com", "Admin");
const { token } = await createClient(TokenService, channel).create({ account: "fuzz" });
const batuta = createJsonClient({ url: server.endpoint, token });
await batuta.apply("machineclasses", "a", { spec: { matchLabels: ["a"] } });
const labels = { [LABEL_CLUSTER]: "a", [LABEL_MACHINE_SET]: "a-w", [LABEL_WORKER_ROLE]: "" };
const versions = { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" };
await putResource(server.state, Cluster, { id: "a", spec: versions });
await putResource(server.state, MachineSet, { id: "a-w", spec: {}, labels });
await putResource(server.state, MachineSetNode, { id: MACHINE, spec: {}, labels });
await Deno.writeTextFile(join(cwd, "schemathesis.toml"), CONFIG);
const { success } = await new Deno.Command("schemathesis", {
  cwd,
  args: [
    ...["run", `${server.endpoint}/api/v1/openapi.json`, "-H", `Authorization: Bearer ${token}`],
    "--checks=not_a_server_error,content_type_conformance,response_schema_conformance",
    ...["--phases=fuzzing", "--mode=all", "--no-shrink", "--suppress-health-check=all"],
    ...[`--seed=${SEED}`, "--max-examples=12", "--request-timeout=120"],
    ...["--exclude-operation-id-regex", SKIPPED],
  ],
  stdout: "inherit",
  stderr: "inherit",
}).output();
ok(success, "Schemathesis has found failures");
// Otherwise the requests may have ended at the authentication.
await batuta.list("clusters");
