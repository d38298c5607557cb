// SPDX-License-Identifier: AGPL-3.0-or-later

// Runs `batuta ctl` as a child process against an API server in the test process.

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { readKey } from "openpgp";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { NAMESPACES } from "../../resources/namespaces.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { publishDefinitions } from "../../server/api/definitions.ts";
import { createAuthorizer } from "../../server/api/authorizer.ts";
import { createPolicy } from "../../server/api/policy.ts";
import { createDryRunService } from "../../server/api/dry_run.ts";
import { createListServices } from "../../server/view/lists/testing.ts";
import { createYamlSpecOf } from "../../server/api/yaml.ts";
import { createDecompressor } from "../../server/api/compression/dictionary.ts";
import { batutaCommand } from "../support/program.ts";

/** What a run printed and how it ended. */
interface Run {
  readonly code: number;
  readonly out: string;
  readonly errors: string;
}

/** Runs `batuta ctl`; `editor` is a command that changes the file named last. */
type Ctl = (args: string, input?: string, editor?: string) => Promise<Run>;

async function runCtl(args: readonly string[], input: string, editor: string): Promise<Run> {
  const child = batutaCommand({
    args: ["ctl", ...args],
    env: {
      NO_COLOR: "1",
      DENO_NO_UPDATE_CHECK: "1",
      RUST_BACKTRACE: "0",
      VISUAL: editor,
      EDITOR: "false",
    },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const writer = child.stdin.getWriter();
  if (input !== "") await writer.write(new TextEncoder().encode(input));
  await writer.close();
  const { code, stdout, stderr } = await child.output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
}

async function withServer(body: (ctl: Ctl, state: StateCore) => Promise<void>): Promise<void> {
  const state = await openState({ store: openMemoryStore() });
  await publishDefinitions(state, CATALOGUE, NAMESPACES);
  const kubernetes = { compatibleKubernetesVersions: ["1.34.1", "1.34.2"] };
  await putResource(state, OfferedTalosVersion, {
    id: "1.12.9",
    spec: { version: "1.12.9", ...kubernetes },
  });
  const decompressor = createDecompressor();
  const trial = createDryRunService({
    authorizer: createAuthorizer(CATALOGUE),
    state,
    types: CATALOGUE,
    decompressor,
    clock: systemClock,
  });
  const declared = new Set(CATALOGUE.map(({ type }) => type));
  const authorizer = createAuthorizer(CATALOGUE);
  const policy = createPolicy({ types: CATALOGUE, authorizer, state, decompressor });
  const stop = new AbortController();
  const lists = createListServices({ authorizer, state, policy }, stop.signal);
  const service = createStateService(state, {
    policy,
    yamlSpecOf: createYamlSpecOf(CATALOGUE),
    isDeclared: (type) => declared.has(type),
  });
  const server = createRpcServer({ services: [service, ...lists, trial], log: silentLogger });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const serving = server.serve(listener);
  const endpoint = `http://127.0.0.1:${listener.port}`;
  try {
    await body(
      (args, input = "", editor = "") => {
        // Put --endpoint before the arguments, because those of `complete` follow a "--".
        const [command = "", ...rest] = args.split(" ");
        const at = command === "infraprovider" || command === "cluster" ? rest.splice(0, 1) : [];
        const where = ["--endpoint", endpoint];
        // Connection options may also precede the subcommand.
        const words = command === "list" || command === "edit"
          ? [...where, command, ...rest]
          : [command, ...at, ...where, ...rest];
        return runCtl(words, input, editor);
      },
      state,
    );
  } finally {
    stop.abort();
    server.close();
    listener.close();
    await serving;
    await state.close();
  }
}

function equal(run: Run, code: number, out: string): void {
  strictEqual(run.code, code, run.errors);
  strictEqual(run.out, out, run.errors);
}

const CLUSTER = (kubernetes: string) =>
  `metadata:
  type: Clusters.omni.sidero.dev
  id: one
  labels: { stage: test }
spec: { talosVersion: 1.12.9, kubernetesVersion: ${kubernetes} }
`;

Deno.test("batuta ctl shows resources as table, wide, yaml, json and names", () =>
  withServer(async (ctl) => {
    equal(
      await ctl("get talosversions"),
      0,
      "NAMESPACE   TYPE            ID       VERSION   KUBERNETES VERSIONS   NOTICE\n" +
        "default     TalosVersions   1.12.9   1         1.34.1,1.34.2\n",
    );
    equal(await ctl("list talosv -o name"), 0, "TalosVersions.omni.sidero.dev/1.12.9\n");
    const { out: wide } = await ctl("get TalosVersion 1.12.9 -o wide");
    match(wide, /PHASE\s+OWNER\s+CREATED\s+LABELS\n.*running/);
    const { out: yaml } = await ctl("get talosversion 1.12.9 -o yaml");
    match(yaml, /^metadata:\n {4}namespace: default\n/);
    match(
      yaml,
      /\nspec:\n {4}version: 1\.12\.9\n {4}compatiblekubernetesversions:\n {8}- 1\.34\.1\n/,
    );
    const { out: json } = await ctl("list talosversions -o json");
    const [document] = JSON.parse(json);
    strictEqual(document.spec.deprecated, false);
    strictEqual(document.metadata.version, 1);
    match((await ctl("api-resources -o name")).out, /\nClusters\.omni\.sidero\.dev\n/);
  }));

Deno.test("batuta ctl applies, selects, and deletes", () =>
  withServer(async (ctl, state) => {
    const name = "Clusters.omni.sidero.dev/one";
    equal(await ctl("apply -f - --dry-run", CLUSTER("1.34.1")), 0, `${name} created (dry run)\n`);
    equal(await ctl("apply -f -", CLUSTER("1.34.1")), 0, `${name} created\n`);
    equal(await ctl("apply -f -", CLUSTER("1.34.1")), 0, `${name} unchanged\n`);
    equal(await ctl("apply -f -", CLUSTER("1.34.2")), 0, `${name} updated\n`);
    const stored = state.peek({ namespace: "default", type: Cluster.type, id: "one" });
    strictEqual(stored?.decode(Cluster.schema).kubernetesVersion, "1.34.2");
    equal(await ctl("get cluster -l stage=test -o name"), 0, `${name}\n`);
    equal(await ctl("get cluster -l stage!=test -o name"), 0, "");
    equal(await ctl("delete cluster one"), 0, `${name} removed\n`);
    strictEqual((await ctl("get cluster one")).code, 1);
  }));

Deno.test("batuta ctl edit applies the edited file, and keeps the file if it is refused", () =>
  withServer(async (ctl) => {
    await ctl("apply -f -", CLUSTER("1.34.1"));
    const id = "Clusters.omni.sidero.dev/one";
    const edited = await ctl("edit cluster one", "", "sed -i s/1.34.1/1.34.2/");
    equal(edited, 0, `${id} updated\n`);
    match((await ctl("get cluster one -o yaml")).out, /kubernetesversion: 1\.34\.2\n/);
    equal(await ctl("edit cluster one", "", "true"), 0, `${id} unchanged\n`);

    const failed = await ctl("edit cluster one", "", "false");
    strictEqual(failed.code, 1);
    match(failed.errors, /The editor "false" exited with an error/);
    const absent = await ctl("edit cluster one", "", "no-such-editor");
    match(absent.errors, /Cannot start the editor "no-such-editor"; set \$EDITOR/);

    const refused = await ctl("edit cluster one", "", "sed -i s/1.34.2/9.9.9/");
    strictEqual(refused.code, 2, refused.errors);
    const [path = ""] = /\/\S+\.yaml/.exec(refused.errors) ?? [];
    match(await Deno.readTextFile(path), /9\.9\.9/);
    await Deno.remove(path);
    const renamed = await ctl("edit cluster one", "", "sed -i s/id:.one/id:\\x20two/");
    match(renamed.errors, /namespace, type and ID cannot be edited/);
    await Deno.remove(/\/\S+\.yaml/.exec(renamed.errors)?.[0] ?? "");
    const marked = await ctl("edit cluster one", "", "sed -i s/running/tearingDown/");
    match(marked.errors, /metadata\.phase cannot be edited/);
    await Deno.remove(/\/\S+\.yaml/.exec(marked.errors)?.[0] ?? "");
    match((await ctl("get cluster one -o yaml")).out, /kubernetesversion: 1\.34\.2\n/);
  }));

Deno.test("batuta ctl exits with 2 for a usage error and 1 for a failure", () =>
  withServer(async (ctl) => {
    const cases: readonly (readonly [string, number, RegExp, string?])[] = [
      ["get nonsense", 2, /unknown type "nonsense"; "batuta ctl api-resources" lists/],
      ["get cluster-", 2, /unknown type "cluster-"; did you mean "clusters"\?/],
      ["get clustermachinec", 2, /ambiguous; it matches:\n {2}ClusterMachineConfigPatches/],
      ["get cluster one -l a=b", 2, /not both/],
      ["list cluster -l a=b=c", 2, /Cannot read selector "a=b=c"/],
      ["list cluster -o xml", 2, /Allowed choices are table, wide, name, json, yaml/],
      ["apply -f nowhere.yaml", 2, /file "nowhere.yaml" does not exist/],
      [
        "apply -f -",
        2,
        /spec: line 2: colour is not a field/,
        "metadata: {type: Clusters.omni.sidero.dev, id: a}\nspec: {colour: red}",
      ],
      ["apply -f -", 1, /spec\.kubernetesVersion is not supported/, CLUSTER("1.20.0")],
      ["get configs", 1, /not available over the API/],
      ["delete linkstatus a", 1, /not available over the API/],
      ["get cluster one", 1, /does not exist|Cannot find/],
    ];
    for (const [args, code, message, input] of cases) {
      const run = await ctl(args, input);
      match(run.errors, message, args);
      strictEqual(run.code, code, `${args}: ${run.errors}`);
    }
  }));

Deno.test("batuta ctl infraprovider key makes a key that the public client reads", () =>
  withServer(async (ctl, state) => {
    const bad: readonly (readonly [string, number])[] = [
      ["infraprovider key Oxide", 2],
      ["infraprovider key oxide --ttl 10ms", 2],
      ["infraprovider key oxide --ttl 4294967296s", 2],
      ["infraprovider key oxide", 1],
    ];
    for (const [args, code] of bad) {
      const run = await ctl(args);
      strictEqual(run.code, code, `${args}: ${run.errors}`);
      strictEqual(run.out, "");
    }
    await putResource(state, InfraProvider, { id: "oxide", spec: {} });
    const url = "https://batuta.example.org";
    const { code, out, errors } = await ctl(
      `infraprovider key oxide --ttl 90m0.9s --advertised-endpoint ${url}`,
    );
    strictEqual(code, 0, errors);
    const [endpoint, variable = "", ...armored] = out.split("\n");
    strictEqual(endpoint, `OMNI_ENDPOINT=${url}`);
    match(variable, /^OMNI_SERVICE_ACCOUNT_KEY=[A-Za-z0-9+/]+=*$/);
    const text = new TextDecoder().decode(Uint8Array.fromBase64(variable.split("=", 2)[1] ?? ""));
    const { name, pgp_key: pgpKey } = JSON.parse(text);
    strictEqual(name, "infra-provider:oxide");
    const key = await readKey({ armoredKey: pgpKey });
    const shown = await readKey({ armoredKey: armored.join("\n") });
    strictEqual(key.getFingerprint(), shown.getFingerprint());
    strictEqual(shown.isPrivate(), false);
    const expiration = await key.getExpirationTime();
    strictEqual(Number(expiration) - key.getCreationTime().getTime(), 5_400_000);
  }));

Deno.test("batuta ctl complete offers commands, types and IDs", () =>
  withServer(async (ctl) => {
    match((await ctl("complete -- g")).out, /\nprovider\n(.*\n)*get\n/);
    match((await ctl("complete -- get clus")).out, /\nclusterstatuses\n/);
    strictEqual((await ctl("complete -- get talosversion 1")).out, "1.12.9\n");
    strictEqual((await ctl("complete -- cluster upgrade a --talos 1")).out, "1.12.9\n");
    match((await ctl("complete -- cluster b")).out, /^list\n(?![^]*backups)/);
  }));

Deno.test("batuta ctl says what to check when the server is unreachable", async () => {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  listener.close();
  const endpoint = `http://127.0.0.1:${listener.port}`;
  const { code, errors } = await runCtl(["get", "cluster", "--endpoint", endpoint], "", "");
  strictEqual(code, 1);
  match(errors, new RegExp(`Cannot reach the server at ${endpoint}; check that "batuta serve"`));
});

Deno.test("batuta ctl apply keeps the lock of a cluster until it is unlocked", () =>
  withServer(async (ctl) => {
    await ctl("apply -f -", CLUSTER("1.34.1"));
    equal(await ctl("cluster lock one"), 0, "cluster one is locked\n");
    const same = await ctl("apply -f -", CLUSTER("1.34.1"));
    equal(same, 0, "Clusters.omni.sidero.dev/one unchanged\n");
    match(same.errors, /stays locked.*"batuta ctl cluster unlock one"/);
    equal(await ctl("apply -f -", CLUSTER("1.34.2")), 1, "");
    const unlocked = await ctl("cluster unlock one");
    equal(unlocked, 0, "cluster one is unlocked\n");
    match(unlocked.errors, /releases are unknown: unknown service/);
    equal(await ctl("apply -f -", CLUSTER("1.34.2")), 0, "Clusters.omni.sidero.dev/one updated\n");
  }));

Deno.test("batuta ctl apply removes a lock that a file set, or that was edited out of an export", () =>
  withServer(async (ctl, state) => {
    const annotations = () => ({ ...peekResource(state, Cluster, "one")?.metadata.annotations });
    const lock = 'metadata:\n  annotations: {omni.sidero.dev/cluster-locked: ""}';
    const locked = CLUSTER("1.34.1").replace("metadata:", lock);
    await ctl("apply -f -", locked);
    equal(await ctl("apply -f -", locked), 0, "Clusters.omni.sidero.dev/one unchanged\n");
    match((await ctl("apply -f -", CLUSTER("1.34.1"))).errors, /unlocks cluster "one"/);
    deepStrictEqual(annotations(), {});

    const exported = async () =>
      (await ctl("get cluster one -o yaml")).out.replace(/^.*cluster-locked.*\n/m, "");
    const outdated = await exported();
    await ctl("cluster lock one");
    match((await ctl("apply -f -", outdated)).errors, /stays locked/);
    equal(await ctl("apply -f -", await exported()), 0, "Clusters.omni.sidero.dev/one updated\n");
    deepStrictEqual(annotations(), {});
  }));

Deno.test("batuta ctl prints no control characters, and its documents still round-trip", () =>
  withServer(async (ctl, state) => {
    // An earlier release accepted such IDs.
    const id = "a\x1b]0;title\x07\x7f\x85\x9b$(date)";
    await putResource(state, MachineClass, {
      id,
      labels: { [id]: `${id}\r\n` },
      spec: { matchLabels: [`a=${id.replace(/[()]/g, "")}\nb`] },
    });
    const run = async (args: string, input?: string): Promise<Run> => {
      const result = await ctl(args, input);
      doesNotMatch(result.out + result.errors, /[^\P{Cc}\n]/u, args);
      return result;
    };
    for (const format of ["yaml", "json"]) {
      const { out } = await run(`get machineclass -o ${format}`);
      match((await run("apply -f -", out)).out, /a\\u001b.* unchanged\n$/);
    }
    strictEqual((await run(`get machineclass ${id}x`)).code, 1);
    equal(await run("complete -- get machineclass a"), 0, "");
    match((await run(`delete machineclass ${id}`)).out, /removed\n$/);
  }));
