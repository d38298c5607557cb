// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, match, ok, rejects, strictEqual, throws } from "node:assert/strict";
import { createHash } from "node:crypto";
import { dirname, join } from "node:path";
import { formatObjectName, parseManifests } from "../../../lib/lang/yaml/manifests.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { CLUSTER, CONTROL_PLANE } from "../../../resources/templates/testing.ts";
import { readInput } from "../resource/apply.ts";
import { findTemplates, loadTemplates } from "./files.ts";

const PATCH = "machine: {sysctls: {a: b}}\n";

async function createDirectory(files: Readonly<Record<string, string>>) {
  const path = await Deno.makeTempDir();
  const write = (name: string, text: string): void => {
    Deno.mkdirSync(dirname(join(path, name)), { recursive: true });
    Deno.writeTextFileSync(join(path, name), text);
  };
  for (const [name, text] of Object.entries(files)) write(name, text);
  /** Saves a template with these lines in its Cluster document as `a/t.yaml`, and loads it. */
  const load = (lines: string, allowedDir?: string) => {
    write("a/t.yaml", `${CLUSTER}${lines}\n${CONTROL_PLANE}`);
    return loadTemplates(findTemplates({ file: [join(path, "a/t.yaml")] }), { allowedDir });
  };
  return { path, load, [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }) };
}

Deno.test("a template reads only regular files below the allowed directory", async () => {
  await using directory = await createDirectory({ "a/in.yaml": PATCH, "ab/out.yaml": PATCH });
  const { path, load } = directory;
  await Deno.symlink("../ab/out.yaml", join(path, "a/out-link.yaml"));
  await Deno.symlink("../ab", join(path, "a/folder-link"));
  await Deno.symlink("in.yaml", join(path, "a/in-link.yaml"));
  const patch = (file: string) => `patches: [{file: "${file}"}]`;
  for (const file of ["in.yaml", "in-link.yaml", "../a/in.yaml", join(path, "a/in.yaml")]) {
    await load(patch(file));
  }
  const outside = [
    "../ab/out.yaml",
    "out-link.yaml",
    "folder-link/out.yaml",
    `${path}/ab/out.yaml`,
  ];
  for (const file of outside) {
    await rejects(load(patch(file)), /t.yaml:7: .* outside .* --allowed-dir/);
    await load(patch(file), "..");
  }
  await rejects(load(patch("../absent.yaml")), /outside/);
  await rejects(load(patch("absent.yaml")), /does not exist/);
  await rejects(load(patch(".")), /not a regular file/);
});

Deno.test("a template reads the files of its git repository, except hidden ones", async () => {
  const files = { "shared/p.yaml": PATCH, ".git/config": PATCH, ".secret/p.yaml": PATCH };
  await using directory = await createDirectory(files);
  const { path, load } = directory;
  await Deno.symlink("../.secret/p.yaml", join(path, "shared/link.yaml"));
  const patch = (file: string) => `patches: [{file: "../${file}"}]`;
  await load(patch("shared/p.yaml"));
  await rejects(load(patch("shared/p.yaml"), "."), /outside/);
  for (const file of [".git/config", ".secret/p.yaml", "shared/link.yaml", "../p.yaml"]) {
    await rejects(load(patch(file)), /outside/);
  }
});

Deno.test("a directory is searched for templates, and a cluster has only one", async () => {
  const text = CLUSTER + CONTROL_PLANE;
  const files = {
    "a/b/one.yml": text,
    "a/patch.yaml": PATCH,
    "two.yaml": text,
    ".git/x.yaml": text,
  };
  await using directory = await createDirectory(files);
  const found = findTemplates({ file: [directory.path] });
  deepStrictEqual(found.map(({ path }) => path.slice(directory.path.length)), [
    "/a/b/one.yml",
    "/two.yaml",
  ]);
  await rejects(loadTemplates(found, {}), /two.yaml:1: .*one.yml also defines "c"/);
});

const CHART = {
  "chart/Chart.yaml": "apiVersion: v2\nname: demo\nversion: 1.2.3\n",
  "chart/crds/things.yaml":
    "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: things.a.io}\n",
  "chart/templates/settings.yaml": `apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  text: "{{ .Values.a }} {{ .Values.b }} {{ .Capabilities.KubeVersion.Version }}"
  token: {{ if .Values.random }}{{ randAlpha 20 }}{{ else }}fixed{{ end }}
---
{apiVersion: v1, kind: Secret, metadata: {name: flow}}
---
{apiVersion: v1, kind: Secret, metadata: {name: own, namespace: other}}
`,
  "chart/templates/hooks.yaml": ["pre-install,pre-upgrade", "pre-delete", "test"].map((hook) =>
    `apiVersion: batch/v1\nkind: Job\nmetadata:\n  name: ${
      hook.split(",")[0]
    }\n  annotations: {helm.sh/hook: "${hook}"}\n`
  ).join("---\n"),
  "a/values.yaml": "a: file\nb: file\n",
};

async function helm(cwd: string, ...args: string[]): Promise<boolean> {
  try {
    return (await new Deno.Command("helm", { args, cwd }).output()).success;
  } catch {
    return false;
  }
}

const skipped = await helm(".", "version") ? "" : " (skipped: helm is not installed)";

Deno.test({
  name: `a chart is rendered from an archive or a repository, only with its digest${skipped}`,
  ignore: skipped !== "",
  async fn() {
    await using directory = await createDirectory(CHART);
    const { path, load } = directory;
    ok(await helm(path, "package", "chart", "-d", "a") && await helm(path, "repo", "index", "a"));
    const archive = await Deno.readFile(join(path, "a/demo-1.2.3.tgz"));
    const digest = `sha256:${createHash("sha256").update(archive).digest("hex")}`;
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      async ({ url }) => new Response(await Deno.readFile(join(path, "a", new URL(url).pathname))),
    );
    const render = async (fields: string) => {
      const { templates } = await load(`  manifests: [{name: web, mode: full, helm: {${fields}}}]`);
      const group = templates[0]?.resources[1]?.protoSpec ?? new Uint8Array();
      return fromBinary(KubernetesManifestGroup.schema, group).data;
    };
    const local = "archive: demo-1.2.3.tgz";
    const remote =
      `repository: "http://127.0.0.1:${server.addr.port}", chart: demo, version: 1.2.3`;
    const rest = `digest: "${digest}", namespace: shop, createNamespace: true, ` +
      "valuesFile: values.yaml, values: {b: inline}";
    const text = await render(`${remote}, ${rest}`);
    strictEqual(await render(`${local}, ${rest}`), text);
    match(text, /file inline v1\.34\.1/);
    deepStrictEqual(parseManifests(text).map(formatObjectName).sort(), [
      "ConfigMap/shop/web",
      "CustomResourceDefinition/things.a.io",
      "Job/shop/pre-install",
      "Namespace/shop",
      "Secret/other/own",
      "Secret/shop/flow",
    ]);
    await rejects(render(local), new RegExp(`not pinned.*"digest: ${digest}"`));
    await rejects(render(`${remote}, digest: "sha256:${"0".repeat(64)}"`), /differs from helm/);
    await rejects(
      render(`${local}, digest: "${digest}", values: {random: true}`),
      /random content in demo\/templates\/settings.yaml/,
    );
  },
});

Deno.test("an encrypted template in a directory is refused, but an encrypted manifest is not", async () => {
  const value = "ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]";
  await using directory = await createDirectory({
    "a.yaml": CLUSTER + CONTROL_PLANE,
    "b.yaml": `kind: ${value}\nname: ${value}\n`,
    "secret.yaml": `apiVersion: v1\nkind: Secret\ndata: {a: "${value}"}\n`,
  });
  const find = () => findTemplates({ file: [directory.path] }).map(({ path }) => path);
  throws(find, /b\.yaml": SOPS can encrypt only/);
  Deno.removeSync(join(directory.path, "b.yaml"));
  deepStrictEqual(find(), [join(directory.path, "a.yaml")]);
});

Deno.test("--include and --exclude are refused if only files are named", async () => {
  await using directory = await createDirectory({ "t.yaml": `${CLUSTER}\n${CONTROL_PLANE}` });
  const file = [join(directory.path, "t.yaml")];
  throws(() => findTemplates({ file, exclude: ["t.yaml"] }), /--exclude .* names only files/);
  await rejects(readInput({ file, include: ["u.yaml"] }), /--include .* names only files/);
  strictEqual(findTemplates({ file: [directory.path], exclude: ["u.yaml"] }).length, 1);
});
