// SPDX-License-Identifier: AGPL-3.0-or-later

// @tier full

// Follows values from files of the real `sops` to a cluster, through `ctl` and through git.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { toJsonString } from "@bufbuild/protobuf";
import { readAccess } from "../../cli/ctl/adoption/access.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { ChangeSetService } from "../../proto/gen/batuta/change_set_pb.ts";
import {
  GitSourceInfoSchema,
  GitSourceService,
  PlanGitSourceReplySchema,
} from "../../proto/gen/batuta/git_source_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { put } from "../../server/changes/testing.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { generateBundle } from "../../talos/config/secrets/bundle.ts";
import { issueTalosClientCertificate } from "../../talos/config/secrets/certificates.ts";
import { hasProgram } from "../support/lab_server.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { runCtl, startPipeline } from "./site.ts";
import { createSops, HAS_SOPS } from "./sops.ts";
import { objectText } from "./terraform_steps.ts";

const ANY_VALUE = /zq9wk4|enE5d2s0/;
const sops = await createSops();

function patchOf(value: string): Promise<string> {
  return sops.encrypt(`machine: {nodeAnnotations: {note: ${value}}}`);
}

async function writeChart(directory: string): Promise<string> {
  await Deno.mkdir(`${directory}/app/templates`, { recursive: true });
  await Deno.writeTextFile(
    `${directory}/app/Chart.yaml`,
    "{apiVersion: v2, name: app, version: 1.0.0}",
  );
  await Deno.writeTextFile(
    `${directory}/app/templates/secret.yaml`,
    "apiVersion: v1\nkind: Secret\nmetadata: {name: {{ .Values.name }}, namespace: default}\n" +
      "data: {password: {{ .Values.password | b64enc | quote }}}\n",
  );
  await new Deno.Command("helm", { args: ["package", "app"], cwd: directory }).output();
  return createHash("sha256").update(await Deno.readFile(`${directory}/app-1.0.0.tgz`)).digest(
    "hex",
  );
}

Deno.test("decrypted values reach the cluster, and nothing else", {
  ignore: !HAS_SOPS || !hasProgram("helm", "version"),
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startPipeline(cleanup);
  const { server, plane, worker, admin } = site;
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const write = (name: string, text: string) => Deno.writeTextFile(`${directory}/${name}`, text);
  const env = {
    BATUTA_ENDPOINT: server.endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: admin.serviceKey,
    XDG_CONFIG_HOME: directory,
  };
  const ctl = async (args: string, expected = 0, key = sops.key): Promise<string> => {
    const { code, out, errors } = await runCtl(args.replaceAll("@", directory).split(" "), "", {
      ...env,
      SOPS_AGE_KEY: key,
    });
    equal(code, expected, out + errors);
    doesNotMatch(out + errors, ANY_VALUE);
    return out + errors;
  };
  const secrets = () =>
    listResources(server.state, ConfigSecret).filter(({ metadata }) =>
      metadata.id.startsWith("c/")
    );
  const template = (chart = "") =>
    `kind: Cluster\nname: c\ntalos: {version: v${TALOS_VERSION}}\nkubernetes:\n  version: v1.34.1\n` +
    `  manifests:\n  - {name: s, mode: full, file: secret.yaml}\n${chart}---\nkind: ControlPlane\n` +
    `machines: [${plane.uuid}]\n---\nkind: Workers\nmachines: [${worker.uuid}]\npatches: [{file: patch.yaml}]\n`;
  const manifest = await sops.encrypt(
    "{apiVersion: v1, kind: Secret, metadata: {name: token, namespace: default}, stringData: {t: zq9wk4-token}}",
    ["--encrypted-regex=^stringData$"],
  );
  const helm = `{archive: app-1.0.0.tgz, digest: "sha256:${await writeChart(
    directory,
  )}", valuesFile: values.yaml}`;
  await write("t.yaml", template(`  - {name: app, mode: full, helm: ${helm}}\n`));
  await write("secret.yaml", manifest);
  await write("patch.yaml", await patchOf("zq9wk4-first"));
  await write("values.yaml", await sops.encrypt("{name: zq9wk4-name, password: zq9wk4-chart}"));
  match(await ctl("template validate -f @/t.yaml", 2), /as a name, a key/);
  await write(
    "values.yaml",
    await sops.encrypt("{name: app, password: zq9wk4-chart}", ["--encrypted-regex=password"]),
  );
  match(await ctl("template validate -f @/t.yaml", 2, ""), /SOPS.*set SOPS_AGE_KEY_FILE/);

  match(await ctl("template diff -f @/t.yaml", 1), /secret:sops\.note\./);
  deepEqual(secrets(), []);
  await ctl("template sync -f @/t.yaml");
  await site.until(
    "the cluster has the values",
    () =>
      worker.disk.config?.includes("zq9wk4-first") &&
      [["token", "zq9wk4-token"], ["app", "zq9wk4-chart"]].every(([name, value = ""]) =>
        [value, btoa(value)].some((form) =>
          objectText(site, `Secret/default/${name}`).includes(form)
        )
      ),
  );
  await site.settle();
  await write("patch.yaml", await patchOf("zq9wk4-first"));
  await ctl("template diff -f @/t.yaml");
  await write("patch.yaml", await patchOf("zq9wk4-second"));
  match(await ctl("template diff -f @/t.yaml", 1), /sops\.note\.\w+@2/);
  await ctl("template export c -f @/export.yaml");
  doesNotMatch(await Deno.readTextFile(`${directory}/export.yaml`), ANY_VALUE);
  await ctl("template diff -f @/export.yaml", 0, "");

  // A source takes over, without the chart and with a new value.
  const repository = cleanup.use(await createRepository());
  const git = cleanup.use(await serveHttps(repository));
  await repository.commit({
    "t.yaml": template(),
    "secret.yaml": manifest,
    "patch.yaml": await patchOf("zq9wk4-third"),
  });
  const sources = createClient(GitSourceService, admin.channel);
  const settings = {
    ...git.remote,
    hostKeys: [],
    account: "ci",
    allowDestructive: true,
    intervalSeconds: 3600,
  };
  const sync = async () => {
    const info = await sources.sync({ name: "fleet" });
    doesNotMatch(toJsonString(GitSourceInfoSchema, info), ANY_VALUE);
    ok(info.status);
    return info.status;
  };
  await sources.add({ name: "fleet", settings, credentials: { password: GIT_PASSWORD } });
  match((await sync()).errors[0]?.message ?? "", /SOPS.*--age-key/);
  const again = { name: "fleet", settings, replace: true, keepCredentials: true };
  await rejects(sources.add({ ...again, credentials: { ageKey: "x" } }), /AGE-SECRET-KEY-/);
  const value = { ...again, credentials: { ageKey: sops.key } };
  const planned = toJsonString(
    PlanGitSourceReplySchema,
    await sources.plan({ call: { case: "add", value } }),
  );
  match(planned, /sops\.note\./);
  doesNotMatch(planned, ANY_VALUE);
  await sources.add(value);
  await sources.add(again);
  const status = await sync();
  deepEqual([status.message, status.errors], ["", []]);
  await site.until(
    "the worker has the new value",
    () => worker.disk.config?.includes("zq9wk4-third"),
  );
  deepEqual(secrets().map(({ spec }) => spec.value).sort(), ["zq9wk4-third", "zq9wk4-token"]);
  deepEqual(await sync(), status);
  match(await ctl("history"), /sops\.note\./);

  const holders = CATALOGUE.filter((type) =>
    server.state.snapshot(type).some(({ protoSpec }) =>
      /zq9wk4-|enE5d2s0|AGE-SECRET/.test(Buffer.from(protoSpec).toString())
    )
  );
  deepEqual(holders.filter(({ access }) => access !== "hidden").map(({ type }) => type), []);

  const reader = createClient(ChangeSetService, (await server.as("reader", "Reader")).channel);
  const changes = (id: string) => ({
    changes: [put(ConfigSecret, id, { spec: { value: "zq9wk4-token" } })],
  });
  for (
    const [client, id] of [[reader, secrets()[0]?.metadata.id ?? ""], [
      createClient(ChangeSetService, admin.channel),
      "c/other",
    ]] as const
  ) {
    equal((await client.apply(changes(id))).plan?.resources[0]?.outcome, "refused");
  }
});

Deno.test("adopt reads a talosconfig that SOPS has encrypted", { ignore: !HAS_SOPS }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const before = Deno.env.get("SOPS_AGE_KEY_FILE");
  cleanup.defer(() =>
    before ? Deno.env.set("SOPS_AGE_KEY_FILE", before) : Deno.env.delete("SOPS_AGE_KEY_FILE")
  );
  Deno.env.set("SOPS_AGE_KEY_FILE", `${directory}/keys.txt`);
  await Deno.writeTextFile(`${directory}/keys.txt`, sops.key);
  const nowMs = Date.now();
  const { certs: { os } } = await generateBundle({
    contract: parseContract("1.13.9"),
    nowMs,
    serviceAccountKeyType: "ecdsa-p256",
  });
  const { crt, key } = await issueTalosClientCertificate(os, {
    roles: ["os:admin"],
    nowMs,
    lifetimeMs: 86_400_000 * 30,
  });
  const plain = `context: c\ncontexts:\n  c: {endpoints: [127.0.0.1], ca: ${btoa(os.crt)}, crt: ${
    btoa(crt)
  }, key: ${btoa(key)}}\n`;
  const read = async (name: string, text: string) => {
    await Deno.writeTextFile(`${directory}/${name}`, text);
    return await readAccess({ talosconfig: `${directory}/${name}` }, nowMs);
  };
  const expected = await read("plain", plain);
  for (const name of ["talosconfig", "talosconfig.yaml"]) {
    deepEqual(await read(name, await sops.encrypt(plain, [], name)), expected);
  }
});
