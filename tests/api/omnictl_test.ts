// SPDX-License-Identifier: AGPL-3.0-or-later

// The command line of the public client, unmodified, against a lab server without authentication.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { silentLogger } from "../../lib/base/log.ts";
import { writeProgram } from "../../lib/base/write_program.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";
import { endChild } from "../support/child_process.ts";
import { readPages } from "../support/manual_pages.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram, type LabServer, startLab } from "../support/lab_server.ts";
import { managesAccounts } from "./omnictl_accounts.ts";
import { DICTIONARY_PATH, findClientModule } from "../../lib/lang/zstd/testing.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";

const TEMPLATE = new URL("../support/go/omnictl/template.yaml", import.meta.url).pathname;
const CLIENT = new URL("../support/go/omnictl/", import.meta.url).pathname;
/** Templates of the client's own tests that its command line accepts. */
const VALID_TEMPLATES = ["cluster1.yaml", "cluster2.yaml", "cluster3.yaml"];

/** The exit code and output of a program. */
interface Run {
  readonly code: number;
  readonly out: string;
  readonly errors: string;
}

/** Runs the client in a folder of its own. */
type Omnictl = (args: readonly string[], env?: Readonly<Record<string, string>>) => Promise<Run>;

function clientOf(
  binary: string,
  { endpoint }: { readonly endpoint: string },
  home: string,
): Omnictl {
  return async (args, env = {}) => {
    const { code, stdout, stderr } = await new Deno.Command(binary, {
      args: [...args],
      cwd: home,
      env: { OMNI_ENDPOINT: endpoint, OMNICONFIG: `${home}/config`, HOME: home, ...env },
      stdout: "piped",
      stderr: "piped",
    }).output();
    const decoder = new TextDecoder();
    return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
  };
}

async function succeed(omnictl: Omnictl, args: readonly string[]): Promise<string> {
  const { code, out, errors } = await omnictl(args);
  strictEqual(code, 0, `omnictl ${args.join(" ")}: ${errors}${out}`);
  return out;
}

/** Runs work on items, a few at a time: each starts a process. */
async function each<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const queue = [...items];
  const run = async (): Promise<void> => {
    for (let item = queue.shift(); item !== undefined; item = queue.shift()) await work(item);
  };
  await Promise.all([run(), run(), run()]);
}

const FORMATS = ["table", "yaml", "json"];

/** Each case is a process, so only the tier `full` asks for every type in every format. */
async function getsEveryType(omnictl: Omnictl): Promise<void> {
  const cases = CATALOGUE.flatMap((type, index) =>
    FORMATS.filter((_, at) => WITH_FULL_TIER || at === index % FORMATS.length).map((format) => ({
      type,
      format,
    }))
  );
  await each(cases, async ({ type, format }) => {
    const { code, out, errors } = await omnictl(["get", type.type, "-o", format]);
    const what = `get ${type.type} -o ${format}`;
    if (type.access === "hidden") {
      ok(code !== 0 && errors.includes("not available over the API"), `${what}: ${errors}`);
      return;
    }
    strictEqual(code, 0, `${what}: ${errors}`);
    ok(!`${out}${errors}`.includes("YAML spec is not specified"), what);
  });
}

async function appliesEditsAndDeletes(omnictl: Omnictl, home: string): Promise<void> {
  const file = `${home}/patch.yaml`;
  await Deno.writeTextFile(
    file,
    `metadata:
    namespace: default
    type: ConfigPatches.omni.sidero.dev
    id: 500-compat
    labels:
        omni.sidero.dev/cluster: lab
spec:
    data: |
        machine:
            sysctls:
                a: b
`,
  );
  await succeed(omnictl, ["apply", "-f", file]);
  match(await succeed(omnictl, ["get", "configpatch", "500-compat", "-o", "yaml"]), /a: b/);
  const editor = `${home}/editor`;
  writeProgram(editor, "#!/bin/sh\nexec sed -i 's/a: b/a: c/' \"$1\"\n");
  const edited = await omnictl(["edit", "configpatch", "500-compat"], { EDITOR: editor });
  strictEqual(edited.code, 0, edited.errors);
  match(await succeed(omnictl, ["get", "configpatch", "500-compat", "-o", "yaml"]), /a: c/);
  await Deno.writeTextFile(file, (await Deno.readTextFile(file)).replace("sysctls", "token"));
  const refused = await omnictl(["apply", "-f", file]);
  ok(refused.code !== 0, "a patch with what it may not hold is refused");
  await succeed(omnictl, ["delete", "configpatch", "500-compat"]);
  const gone = await omnictl(["get", "configpatch", "500-compat"]);
  ok(gone.code !== 0 && gone.errors.includes("NotFound"), gone.errors);
}

/** Controllers add their finalizers to the new Cluster between the two documents. */
async function keepsSettings(omnictl: Omnictl, home: string): Promise<void> {
  const file = `${home}/cluster.yaml`;
  const get = (id: string) => succeed(omnictl, ["get", "cluster", id, "-o", "yaml"]);
  const setting = "batuta.altlinux.org/drain-timeout: 7m";
  const cluster = "metadata: {namespace: default, type: Clusters.omni.sidero.dev, id: edited, " +
    `annotations: {${setting}}}\nspec:${(await get("lab")).split(/^spec:/m)[1]}`;
  await Deno.writeTextFile(file, `${cluster}---\n${cluster}`);
  await succeed(omnictl, ["apply", "-f", file]);
  await Deno.writeTextFile(file, await get("edited"));
  await succeed(omnictl, ["apply", "-f", file]);
  ok((await get("edited")).includes(setting));
  await succeed(omnictl, ["cluster", "delete", "edited"]);
}

async function watches(binary: string, lab: LabServer, home: string): Promise<void> {
  const child = new Deno.Command(binary, {
    args: ["get", "clusters", "-w"],
    env: { OMNI_ENDPOINT: lab.endpoint, OMNICONFIG: `${home}/config`, HOME: home },
    stdout: "piped",
    stderr: "null",
    // The watch runs until it is killed.
    signal: AbortSignal.timeout(60_000),
  }).spawn();
  const row = /\+\s+default\s+Cluster\s+lab/;
  let seen = "";
  for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) {
    seen += part;
    if (row.test(seen)) break;
  }
  await endChild(child, "SIGKILL");
  match(seen, row);
}

async function acceptsTheManualsFiles(omnictl: Omnictl, home: string): Promise<void> {
  const page = readPages().find(({ file }) => file === "docs/clusters/templates.md");
  for (const { fileName, text } of page?.blocks ?? []) {
    if (fileName !== undefined) await Deno.writeTextFile(`${home}/${fileName}`, text);
  }
  const rendered = await succeed(omnictl, ["cluster", "template", "render", "-f", "template.yaml"]);
  match(rendered, /id: shop-workers/);
  const info = await omnictl(["config", "info"], { OMNICONFIG: `${home}/omniconfig.yaml` });
  match(info.out, /admin@example\.com/, info.errors);
}

async function managesAClusterByTemplate(omnictl: Omnictl): Promise<void> {
  const template = (...args: string[]): Promise<string> =>
    succeed(omnictl, ["cluster", "template", ...args, "-f", TEMPLATE]);
  await template("validate");
  match(await template("render"), /id: second-control-planes/);
  match(await template("diff"), /\+ {2}id: second/);
  await template("sync");
  strictEqual(await template("diff"), "");
  match(await template("status", "--wait", "90s"), /"second" RUNNING Ready \(2\/2\)/);
  match(await succeed(omnictl, ["cluster", "status", "second"]), /RUNNING Ready/);
  await template("delete");
  const left = await succeed(omnictl, [
    "get",
    "machinesetnodes",
    "-l",
    "omni.sidero.dev/cluster=second",
  ]);
  deepStrictEqual(left.trim().split("\n").length, 1, left);
}

/** Tests both ways to remove a machine with omnictl: by force from its cluster, and by deletion. */
async function givesUpMachines(omnictl: Omnictl): Promise<void> {
  const idsOf = async (type: string): Promise<readonly string[]> => {
    const yaml = await succeed(omnictl, ["get", type, "-o", "yaml"]);
    return [...yaml.matchAll(/^ +id: (\S+)$/gm)].map(([, id = ""]) => id);
  };
  const [member = ""] = await idsOf("machinesetnodes");
  await succeed(omnictl, ["cluster", "machine", "delete", "--force", "-y", member]);
  const free = (await idsOf("links")).filter((id) => id !== member);
  const [first = "", second = ""] = free;
  await succeed(omnictl, ["delete", "nodeuniquetoken", first]);
  deepStrictEqual(await idsOf("machinereadmissions"), [first]);
  await succeed(omnictl, ["delete", "link", first]);
  await succeed(omnictl, ["delete", "machine", second]);
  deepStrictEqual((await idsOf("machines")).filter((id) => free.includes(id)), []);
}

/** A template as people write them: patches inline and by file, classes, labels, locks, a disk. */
async function managesASite(binary: string, home: string): Promise<void> {
  const state = await Deno.makeTempDir({ dir: home });
  await Deno.copyFile(DICTIONARY_PATH, `${state}/config.1.zdict`);
  await using lab = await startLab(["--talos=1.12.11", "--no-cluster", "--state", state]);
  const omnictl = clientOf(binary, lab, home);
  await lab.waitFor("3 machines have joined", 120_000);
  await succeed(omnictl, ["apply", "-f", `${CLIENT}storage.yaml`]);
  const template = (...args: string[]): Promise<string> =>
    succeed(omnictl, ["cluster", "template", ...args, "-f", `${CLIENT}site.yaml`]);
  await template("sync");
  strictEqual(await template("diff"), "");
  match(await template("status", "--wait", "150s"), /"site" RUNNING Ready \(3\/3\)/);
  const exported = await succeed(omnictl, ["cluster", "template", "export", "-c", "site"]);
  match(exported, /machineClass:\n\s+name: storage\n\s+size: 1/);
  match(exported, /locked: true/);
  const labelled = ["get", "machinestatus", "-l", "purpose=storage"];
  match(await succeed(omnictl, labelled), /f6c54098-d9b0-4161-a3af-ab6aa763269d/);
}

async function acceptsTheClientsTemplates(omnictl: Omnictl): Promise<void> {
  const folder = `${await findClientModule()}/pkg/template/testdata`;
  for (const name of VALID_TEMPLATES) {
    const path = `${folder}/${name}`;
    for (const verb of ["validate", "render"]) {
      const { code, errors } = await omnictl(["cluster", "template", verb, "-f", path], {
        PWD: folder,
      });
      strictEqual(code, 0, `${verb} ${name}: ${errors}`);
    }
  }
}

/** A patch that the client compresses with its dictionary. */
const LARGE_PATCH = `metadata:
    namespace: default
    type: ConfigPatches.omni.sidero.dev
    id: 500-large
    labels:
        omni.sidero.dev/cluster: any
spec:
    data: |
        machine:
            sysctls:
${
  Array.from({ length: 200 }, (_, index) => `                key.${index}: "${index * 7919}"`).join(
    "\n",
  )
}
`;

/** Applies a large patch. The server downloads the dictionary from `source`, or has none. */
async function appliesLargePatch(binary: string, home: string, source?: string): Promise<Run> {
  const server = await startServer(
    parseConfig(JSON.stringify({
      machineApiAdvertisedUrl: "grpc://127.0.0.1:1",
      kubernetesReleases: { discover: false },
      api: { bindAddress: "127.0.0.1:0" },
      siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
      wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:1" },
      state: { kind: "memory" },
      compression: {
        dictionaryPath: `${home}/config.1.zdict`,
        ...(source === undefined ? { download: false } : { dictionaryUrl: source }),
      },
    })),
    { log: silentLogger, mayDownload: true },
  );
  try {
    const endpoint = `http://127.0.0.1:${server.apiPort}`;
    const omnictl = clientOf(binary, { endpoint }, home);
    const file = `${home}/large.yaml`;
    await Deno.writeTextFile(file, LARGE_PATCH);
    const applied = await omnictl(["apply", "-f", file]);
    if (applied.code !== 0) return applied;
    return await omnictl(["get", "configpatch", "500-large", "-o", "yaml"]);
  } finally {
    await server.close();
  }
}

async function compressesFields(binary: string, home: string): Promise<void> {
  const refused = await appliesLargePatch(binary, home);
  ok(refused.code !== 0 && refused.errors.includes("batuta dictionary --fetch"), refused.errors);
  const source = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async () => new Response(await Deno.readFile(DICTIONARY_PATH)),
  );
  const shown = await appliesLargePatch(binary, home, `http://127.0.0.1:${source.addr.port}/`);
  await source.shutdown();
  strictEqual(shown.code, 0, shown.errors);
  match(shown.out, /key\.199: "1575881"/);
  match(shown.out, /compresseddata: \[\]/);
}

const missing = hasProgram("go", "version") ? "" : " (skipped: go is not installed)";

Deno.test({
  name: `omnictl of the public client works unmodified${missing}`,
  ignore: missing !== "",
  async fn(test) {
    const home = await Deno.makeTempDir();
    try {
      const binary = `${home}/omnictl`;
      await buildGo("omnictl", binary);
      await test.step("large fields need the dictionary, and are read with it", () =>
        compressesFields(binary, home));
      await test.step("accounts, keys and a role on one cluster, with signed calls", () =>
        managesAccounts(clientOf(binary, { endpoint: "" }, home), home));
      // One of its patches is large enough to be compressed.
      if (WITH_FULL_TIER) {
        await test.step({
          name: "a cluster of a whole site follows its template",
          fn: () => managesASite(binary, home),
        });
      }
      await using lab = await startLab(["--talos=1.12.11"]);
      const omnictl = clientOf(binary, lab, home);
      await test.step("get -w shows a cluster", () => watches(binary, lab, home));
      await lab.waitFor('cluster "lab" is running', 120_000);
      if (WITH_FULL_TIER) await test.step("get shows every type", () => getsEveryType(omnictl));
      await test.step("apply, edit and delete change a resource", () =>
        appliesEditsAndDeletes(omnictl, home));
      await test.step(
        "applies a new cluster again, and keeps its settings",
        () => keepsSettings(omnictl, home),
      );
      await test.step("cluster template creates, shows and removes a cluster", () =>
        managesAClusterByTemplate(omnictl));
      await test.step("cluster template accepts the client's own examples", () =>
        acceptsTheClientsTemplates(omnictl));
      await test.step("the manual's template and omniconfig are valid", () =>
        acceptsTheManualsFiles(omnictl, home));
      await test.step("machines are force-removed", () => givesUpMachines(omnictl));
    } finally {
      await Deno.remove(home, { recursive: true });
    }
  },
});
