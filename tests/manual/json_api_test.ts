// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Runs the examples of the JSON API's page against a lab, and checks its replies. @module */

import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { Ajv2020 } from "ajv/dist/2020.js";
import { BatutaError, type Client, createClient } from "../../client/client.js";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { READABLE_TYPES } from "../../server/json_api/resource_routes.ts";
import { Schemas } from "../../server/json_api/schemas.ts";
import { pathNameOf } from "../../server/json_api/types_by_name.ts";
import { RUNTIMES, runWithClient } from "../support/client_project.ts";
import { connectJson } from "../support/json_api.ts";
import { startLab } from "../support/lab_server.ts";
import { readPages } from "../support/manual_pages.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { within } from "../support/server_process.ts";

const BLOCKS = readPages().find(({ file }) => file === "docs/operate/json-api.md")?.blocks ?? [];

function examplesIn(language: string): string {
  return BLOCKS.filter((block) => block.language === language && block.mark === "api").map((
    { text },
  ) => text).join("\n");
}

/** Checks against the schemas from which the client's types are made, which are the strictest. */
async function checkResources(endpoint: string): Promise<void> {
  const schemas = new Schemas(true);
  const references = READABLE_TYPES.map((type) => [type, schemas.resource(type)] as const);
  const ajv = new Ajv2020({ strict: false, validateFormats: false, inlineRefs: false });
  ajv.addSchema({ components: { schemas: Object.fromEntries(schemas.named) } }, "api");
  let count = 0;
  for (const [type, { $ref }] of references) {
    const route = `GET /resources/${pathNameOf(type)}`;
    const { items } = await connectJson(endpoint).expect<{ items: unknown[] }>(200, route);
    for (const item of items) ok(ajv.validate(`api${$ref}`, item), `${route}: ${ajv.errorsText()}`);
    if (items.length > 0) count++;
  }
  ok(count > 50, `only ${count} types have resources`);
}

async function checkSafeguards(batuta: Client): Promise<void> {
  const metadata = { labels: { [LABEL_CLUSTER]: "lab" } };
  const data = "cluster: {network: {dnsDomain: other.local}}";
  const patch = { metadata, spec: { data } };
  const { plan } = await batuta.apply("configpatches", "domain", patch, { dryRun: true });
  const risks = plan.preview?.risks ?? [];
  const error = await batuta.apply("configpatches", "domain", patch).catch((error) => error);
  ok(error instanceof BatutaError);
  deepEqual([error.status, error.reason], [409, "ImmutableSettingChanged"]);
  match(error.message, new RegExp(`acceptRisk=${risks[0]?.id}`));
  await rejects(batuta.get("configpatches", "domain"), { code: "notFound" });

  const invalid = { metadata, spec: { data: "machine: {kubelet: {clusterDNS: 1}}" } };
  await rejects(batuta.apply("configpatches", "invalid", invalid), { status: 400 });
  const annotations = { "batuta.altlinux.org/deletion-protection": "true" };
  await batuta.patch("clusters", "lab", { metadata: { annotations } });
  await rejects(batuta.delete("clusters", "lab"), /protect/);

  const acceptRisk = risks.map(({ id }) => id);
  equal(
    (await batuta.apply("configpatches", "domain", patch, { acceptRisk })).outcome,
    "created",
  );
}

Deno.test({
  name: "the JSON API's page works in the lab",
  ignore: !["curl", "jq", "node"].every(hasProgram),
  async fn(test) {
    await using lab = await startLab(["--machines", "1"]);
    await lab.waitFor('cluster "lab" is running', 300_000);
    const env = { BATUTA_ENDPOINT: lab.endpoint, BATUTA_TOKEN: "unused" };
    const batuta = createClient({ url: lab.endpoint });

    await test.step("the shell examples", async () => {
      const script = `${examplesIn("sh")}\ncat ci.kubeconfig`;
      const cwd = await Deno.makeTempDir();
      const output = await runProgram("bash", ["-euxo", "pipefail", "-c", script], { cwd, env })
        .finally(() => Deno.remove(cwd, { recursive: true }));
      match(output, /^lab\ntrue\ntalos-\S+\n/);
      match(output, /^\+ +vm.swappiness[^]*^created\n[^]*^deleted\ncreated\n/m);
      match(output, /reboot[^]*1\.35\.0[^]*^kind: Config$/im);
      await rejects(batuta.get("configpatches", "swap"), { code: "notFound" });
      equal((await batuta.get("clusters", "lab")).spec.kubernetesVersion, "1.34.1");
      await within(120_000, "a backup", async () => (await batuta.list("etcdbackups")).length > 0);
    });

    for (const [name, runtime] of Object.entries(RUNTIMES)) {
      await test.step(`the client example under ${name}`, async () => {
        await batuta.patch("clusters", "lab", { metadata: { labels: { owner: null } } });
        match(
          await runWithClient(runtime, examplesIn("js"), env),
          /^lab runs Talos 1.15.0\nthe doctor has \d+ findings\n$/,
        );
        equal((await batuta.get("clusters", "lab")).metadata.labels.owner, "platform");
      });
    }

    await test.step("every resource matches its schema", () => checkResources(lab.endpoint));
    await test.step("risks and deletion protection stop a write", () => checkSafeguards(batuta));
  },
});
