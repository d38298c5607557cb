// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { parseValues } from "../../lib/lang/yaml/value.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { faultsOf } from "./faults.ts";
import { loadTemplate, type RenderedTemplate } from "./load.ts";
import { isTemplate } from "./parse.ts";
import { CLUSTER, CONTROL_PLANE, load, machine } from "./testing.ts";

async function faultsIn(text: string, files?: Record<string, string>): Promise<string[]> {
  const error = await load(text, files).then(() => undefined, (error) => error);
  if (error !== undefined && faultsOf(error).length === 0) throw error;
  return faultsOf(error).map(({ file, line, message }) => `${file}:${line}: ${message}`);
}

function patchesOf({ resources }: RenderedTemplate): [string, string][] {
  return resources.filter(({ metadata }) => metadata.type === ConfigPatch.type)
    .map((
      { metadata, protoSpec },
    ) => [metadata.id, fromBinary(ConfigPatch.schema, protoSpec).data]);
}

Deno.test("loadTemplate() reports all faults together, each with its file and line", async () => {
  const text = `kind: Cluster
name: my cluster
talos: {version: 1.13.9}
kubernetes: {verson: v1.34.1}
labels: {omni.sidero.dev/cluster: x}
patches:
  - file: bad.yaml
  - file: absent.yaml
  - name: mapping
    inline:
      machine:
        sysctls: {a: b}
        netwrok: {}
  - name: block
    inline: |
      machine:
        token: x
---
kind: ControlPlane
machines:
  - cp-1
  - ${machine(1)}
updateStrategy: {type: Rolling}
---
kind: Workers
machines: [${machine(1)}]
machineClass: {name: a, size: many}
---
kind: Machine
name: ${machine(1)}
locked: true
---
kind: Worker
`;
  const expected = [
    /t.yaml:2: name must contain only letters/,
    /t.yaml:3: talos.version must be a version such as v1/,
    /t.yaml:4: unknown field "kubernetes.verson"; did you mean "version"/,
    /t.yaml:4: kubernetes.version must be/,
    /t.yaml:5: .* reserved prefix/,
    /t.yaml:8: Cannot read file "absent.yaml"/,
    /t.yaml:13: patch "mapping": .*netwrok/,
    /t.yaml:17: patch "block": overriding "machine.token"/,
    /t.yaml:21: "cp-1" is not a machine UUID/,
    /t.yaml:23: updateStrategy is not allowed in ControlPlane/,
    /t.yaml:26: machine .* already listed in the ControlPlane at line 19/,
    /t.yaml:27: machineClass.size must be a whole number or "unlimited"/,
    /t.yaml:27: Workers must not have both/,
    /t.yaml:31: machine .* cannot be locked/,
    /t.yaml:33: unknown kind "Worker"; did you mean "Workers"/,
    /^dir\/bad.yaml:3: patch "bad.yaml": overriding "cluster.id"/,
  ];
  const faults = await faultsIn(text, { "bad.yaml": "# A comment.\ncluster:\n  id: x\n" });
  strictEqual(faults.length, expected.length, faults.join("\n"));
  for (const [index, pattern] of expected.entries()) match(faults[index] ?? "", pattern);
});

Deno.test("loadTemplate() refuses each mistake with one fault", async () => {
  const patch = "inline: {machine: {sysctls: {a: b}}}";
  const withSecret = (value: string) =>
    "patches: [{name: a, annotations: {batuta.altlinux.org/secrets: a}, " +
    `inline: {machine: {env: {A: $(secret:a), B: ${value}}}}}]`;
  const cases: [inCluster: string, after: string, expected: RegExp][] = [
    ["patches: [{name: a}]", "", /needs file or inline/],
    ["patches: [{name: a, inline: 5}]", "", /patches\[0\].inline must be a mapping/],
    [`patches: [{${patch}}]`, "", /needs a name or an idOverride/],
    [`patches: [{idOverride: a, ${patch}}, {idOverride: a, ${patch}}]`, "", /already defines/],
    [withSecret("$(secret:b)"), "", /:7: .*secrets must list "b"/],
    [withSecret("$(secret:hunter 2)"), "", /the name in \$\(secret:NAME\) must be/],
    ["  manifests: [{name: a, inline: []}]", "", /needs a mode/],
    ["  manifests: [{name: a, mode: full, inline: {kind: X}}]", "", /needs an apiVersion/],
    ["  manifests: [{name: a, mode: full, helm: {archive: a.tgz}}]", "", /runs helm.*--manifest/],
    ["  healthchecks: [{name: a, job: x, interval: 5}]", "", /must be a duration/],
    ["kernelArgs: []", "kind: Workers\nmachineClass: {name: a}", /kernelArgs cannot apply/],
    ["", "kind: Workers\n---\nkind: Workers\nname: workers", /also named "workers"/],
    ["", "kind: Workers\nname: control-planes", /reserved for the control plane/],
    ["", "kind: ControlPlane", /only one ControlPlane/],
    ["", `kind: Machine\nname: ${machine(2)}`, /is not listed/],
    ["", `kind: Machine\nname: ${machine(1)}\ninstall: {disk: sda}`, /under "\/dev\/"/],
    ["a: [", "", /t.yaml:\d+: /],
  ];
  for (const [inCluster, after, expected] of cases) {
    const faults = await faultsIn(`${CLUSTER}${inCluster}\n${CONTROL_PLANE}---\n${after}\n`);
    strictEqual(faults.length, 1, `${expected}: ${faults.join("\n")}`);
    match(faults.join(), expected);
  }
});

Deno.test("loadTemplate() ignores a BOM, CRLF, empty items and the case of UUIDs", async () => {
  const id = "abcdef00-0000-4000-8000-000000000001";
  const clean = `${CLUSTER}patches:
  - name: a
    inline: {machine: {sysctls: {80: x, "9": y}}}
---
kind: ControlPlane
machines:
  - ${id}
`;
  const untidy = `\ufeff${clean.replace(id, id.toUpperCase())}  -\n---\n`.replaceAll("\n", "\r\n");
  deepStrictEqual(await load(untidy), await load(clean));
});

const WITH_VARIABLES = `${CLUSTER}patches:
  - name: host
    file: host.yaml
${CONTROL_PLANE}patches:
  - name: note
    inline: {machine: {nodeAnnotations: {a: $(machine:note), b: $$(machine:note)}}}
---
kind: Machine
name: ${machine(1)}
variables: {hostname: cp-1, mtu: 9000, note: "x\\ncluster: {id: y}"}
`;

const HOST = `machine:
  nodeLabels: {rack: 1.10, mtu: "$(machine:mtu)"}
  network:
    hostname: $(machine:hostname).example.org
    interfaces: [{interface: eth0, mtu: $(machine:mtu)}]
`;

Deno.test("a patch with variables is copied for each machine, and values stay values", async () => {
  const patches = patchesOf(await load(WITH_VARIABLES, { "host.yaml": HOST }));
  deepStrictEqual(patches.map(([id]) => id), [
    `200-cm-${machine(1)}-host`,
    `300-cm-${machine(1)}-note`,
  ]);
  const [host = "", note = ""] = patches.map(([, text]) => text);
  match(host, /rack: 1\.10\n\s+mtu: "9000"\n[^]*hostname: cp-1\.example\.org[^]*mtu: 9000\n/);
  strictEqual(
    JSON.stringify(parseValues(note)),
    JSON.stringify([{
      machine: { nodeAnnotations: { a: "x\ncluster: {id: y}", b: "$(machine:note)" } },
    }]),
  );
});

Deno.test("a patch with variables needs them on every machine that it applies to", async () => {
  const workers = `---\nkind: Workers\nmachines: [${machine(2)}]
---\nkind: Workers\nname: pool\nmachineClass: {name: any, size: 1}\n`;
  const faults = await faultsIn(WITH_VARIABLES + workers, { "host.yaml": HOST });
  strictEqual(faults.length, 3);
  match(faults.join("\n"), /:9: .*machineClass\n.*variable "mtu" of machine .*2\n.*"hostname"/);
});

const POOLED = `---\nkind: Workers\nmachineClass: {name: any, size: 1}
annotations: {batuta.altlinux.org/hostname-pattern: "w-{n}"}\n`;

Deno.test("a patch keeps the references that the server assigns, and its escapes", async () => {
  const data = "machine: {nodeAnnotations: {a: $(machine:hostname), b: $$(machine:b)}}";
  const text = `${CLUSTER}patches: [{file: p}]\n${CONTROL_PLANE}${POOLED}`;
  match((await faultsIn(text, { p: data })).join(), /variable "hostname" of machine .*1$/);
  match((await faultsIn(text, { p: "machine: {}" })).join(), /:14: .*no patch uses/);
  const listed = `---\nkind: Machine\nname: ${machine(1)}\nvariables: {hostname: cp}\n`;
  const [own, pooled, ...rest] = patchesOf(await load(text + listed, { p: data }));
  match(own?.[1] ?? "", /a: cp\n +b: \$\$\(machine:b\)/);
  deepStrictEqual([pooled, rest], [["200-c-workers-p", data], []]);
});

Deno.test("a template without variables keeps a reference as text", async () => {
  const data = "machine: {nodeAnnotations: {a: $(machine:a)}}";
  const template = await load(`${CLUSTER}patches: [{file: p}]\n${CONTROL_PLANE}`, { p: data });
  deepStrictEqual(patchesOf(template), [["200-cluster-c-p", data]]);
});

Deno.test("an inline mapping keeps the leading spaces of a string at any depth", async () => {
  for (const text of [" a\nb", "   a\n   b\n", "\n a", "\ta\nb"]) {
    const extraConfig = { a: text, b: [text, { c: text, d: { e: text } }] };
    const inline = JSON.stringify({ machine: { kubelet: { extraConfig } } });
    const template = await load(
      `${CLUSTER}patches: [{name: a, inline: ${inline}}]\n${CONTROL_PLANE}`,
    );
    strictEqual(JSON.stringify(parseValues(patchesOf(template)[0]?.[1] ?? "")[0]), inline);
  }
});

Deno.test("loadTemplate() runs no chart renderer with invalid arguments", async () => {
  const helm = "{repository: --post-renderer=x, chart: -a, version: ^1, release: -b}";
  const text = `${CLUSTER}  manifests: [{name: a, mode: full, helm: ${helm}}]\n${CONTROL_PLANE}`;
  const renderChart = () => Promise.reject(new Error("The renderer was called"));
  await rejects(
    loadTemplate({ file: "t", text, renderChart }),
    (error) => faultsOf(error).length === 4,
  );
});

Deno.test("isTemplate() tells templates from resources, patches and manifests", () => {
  for (const text of [CLUSTER, "kind: Workers\n", `${CLUSTER}a: [`]) ok(isTemplate(text), text);
  const others = ["", "metadata: {}", "machine: {}", "apiVersion: a.io/v1\nkind: Cluster", "a: ["];
  for (const text of others) ok(!isTemplate(text), text);
});

Deno.test("loadTemplate() reports every damaged template as faults", async () => {
  const random = seededRandom(SEED);
  const below = (bound: number) => Math.floor(random() * bound);
  const pieces = ["[", "{}", "- ", ": ", "\n", "  ", "---\n", "~", "&a ", "*a", "__proto__", "|"];
  for (let round = 0; round < 300; round++) {
    let text = WITH_VARIABLES;
    for (let edit = 0; edit <= below(3); edit++) {
      const at = below(text.length);
      text = text.slice(0, at) + pieces[below(pieces.length)] + text.slice(at + below(12));
    }
    await load(text, { "host.yaml": HOST }).catch((error) =>
      ok(codeOf(error) === "invalidArgument" && faultsOf(error).length > 0, `${error}\n${text}`)
    );
  }
});
