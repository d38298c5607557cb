// SPDX-License-Identifier: AGPL-3.0-or-later

// Compares the decryption of SOPS files with the real `sops`, and tests them in templates.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { createHash } from "node:crypto";
import { fromBinary } from "@bufbuild/protobuf";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { caseCount, SEED } from "../../lib/base/testing_seed.ts";
import { renderChart } from "../../cli/ctl/template/helm.ts";
import { decryptSops } from "../../lib/lang/sops/decrypt.ts";
import { isSops } from "../../lib/lang/sops/detect.ts";
import { binaryContentOf, writeSops } from "../../lib/lang/sops/file.ts";
import { parseValues } from "../../lib/lang/yaml/value.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import type { TemplateFiles } from "../../resources/templates/content.ts";
import { loadTemplate } from "../../resources/templates/load.ts";
import { CLUSTER, CONTROL_PLANE } from "../../resources/templates/testing.ts";
import { hasProgram } from "../support/lab_server.ts";
import { createSops, HAS_SOPS } from "./sops.ts";

const YAML = `# first comment
apiVersion: v1
kind: Secret
stringData:
  # sops:enc
  token: "zq9wk4: 'x' #1" # trailing comment
  lines: "zq9wk4\\n  two\\n"
  unicode: zq9wk4 \u00e9\u{1f511}
  empty: ""
  numeric: "0123"
  word: "yes"
list:
  # comment in a list
  - &shared {a: 1, b: -2.5, c: true, d: null}
  - *shared
  - [0o644, 1e21, 1.5e-7, 3.0, 9007199254740993, False]
  # last comment
note_unencrypted: {when: 2024-01-02T03:04:05Z, day: 2024-01-02, none: [], nothing: {}}
---
"a:b": {stringData: zq9wk4-second}
`;
const JSON_TEXT =
  '{"stringData": {"t": "zq9wk4 <\\u00e9> \\"q\\" /"}, "n": [1, 2.5, true, null, ""]}';
const ONLY_DATA = "--encrypted-regex=^stringData$";

const ignore = !HAS_SOPS;
const sops = await createSops();

function decrypt(text: string, key = sops.key) {
  return decryptSops(text, { read: () => key, advice: "ADVICE" });
}

Deno.test("a SOPS file decrypts to the same values as with sops", { ignore }, async () => {
  const other = await createSops();
  const variants = [
    [],
    [ONLY_DATA],
    [ONLY_DATA, "--mac-only-encrypted"],
    ["--unencrypted-regex=^(kind|list)$"],
    ["--encrypted-comment-regex=sops:enc"],
    [`--age=${other.recipient},${sops.recipient}`],
  ];
  for (const [plain, name] of [[YAML, "a.yaml"], [JSON_TEXT, "a.json"]] as const) {
    for (const options of variants) {
      const text = await sops.encrypt(plain, options, name);
      const expected = parseValues(await sops.run(text, name, "--decrypt"));
      for (const variant of [text, `\ufeff${text.replaceAll("\n", "\r\n")}`]) {
        ok(isSops(variant));
        deepEqual(parseValues(writeSops(await decrypt(variant))), expected, `${name} ${options}`);
      }
    }
  }
  const keyFile = `# created: today\r\n${
    (await createSops()).key
  }\r\n\r\n ${sops.key.toLowerCase()}\r\n`;
  equal(binaryContentOf(await decrypt(await sops.encrypt(YAML, [], "talosconfig"), keyFile)), YAML);
  ok(!isSops(YAML) && !isSops("sops: {enabled: true}"));
});

Deno.test("a changed SOPS file is refused", { ignore }, async () => {
  const plain =
    "kind: A\nstringData: {a: zq9wk4-a, b: zq9wk4-b, l: [zq9wk4-c, zq9wk4-d]}\n---\nstringData: {e: zq9wk4-e}\n";
  for (const options of [[ONLY_DATA], [ONLY_DATA, "--mac-only-encrypted"]]) {
    const text = await sops.encrypt(plain, options);
    const [a = "", b = "", c = "", d = ""] = text.match(/ENC\[.*?\]/g) ?? [];
    const swap = (x: string, y: string) => text.replace(x, "\0").replace(y, x).replace("\0", y);
    const changed = [
      swap(a, b),
      swap(c, d),
      text.replace(a, "mine"),
      text.replace(/ +b: ENC.*\n/, ""),
      text.replace(c, c.replace("type:str", "type:comment")),
      text.replace(a, a.replace("type:str", "type:bool")),
      text.slice(0, text.indexOf("\n---") + 1),
      text.replace(/lastmodified: "\d/, 'lastmodified: "1'),
      text.replace(/mac: .*/, "mac: x"),
      options.length > 1
        ? text.replace("mac_only_encrypted: true", "mac_only_encrypted: false")
        : text.replace("kind: A", "kind: B").replace(
          "sops:\n",
          "sops:\n    mac_only_encrypted: true\n",
        ),
      ...options.length > 1 ? [] : [text.replace("kind: A", "kind: B"), `added: 1\n${text}`],
    ];
    for (const each of changed) await rejects(decrypt(each), /SOPS file: .*without sops/, each);
    if (options.length > 1) await decrypt(text.replace("kind: A", "kind: B"));
  }
});

Deno.test(
  "a missing, wrong or unsupported key is refused with the remedy",
  { ignore },
  async () => {
    const text = await sops.encrypt("a: zq9wk4\n");
    const needs = new RegExp(`SOPS.*key of ${sops.recipient}; ADVICE`);
    await rejects(decrypt(text, ""), needs);
    await rejects(decrypt(text, (await createSops()).key), needs);
    await rejects(decrypt(text, sops.recipient), /no line that starts with AGE-SECRET-KEY-/);
    await rejects(decrypt(text, sops.key.slice(0, -1)), {
      message: "The age key for SOPS is incomplete or damaged",
    });
    for (const type of ["pgp", "kms", "hc_vault"]) {
      await rejects(
        decrypt(text.replace(" age:", ` ${type}:`)),
        new RegExp(`SOPS file: .* ${type} keys, and only age`),
      );
    }
    await rejects(decrypt(text.replace(sops.recipient, "ssh-ed25519 AAAA")), /for SSH keys/);
    await rejects(
      decrypt("sops: {mac: x, key_groups: [{age: []}, {pgp: []}]}"),
      /several key groups/,
    );
  },
);

Deno.test(
  "a damaged SOPS file is refused without a value, or is unchanged",
  { ignore },
  async () => {
    const original = await sops.encrypt(YAML, [ONLY_DATA]);
    const secretsOf = async (text: string) =>
      [...(await decrypt(text)).encrypted].map(({ text }) => text);
    const expected = await secretsOf(original);
    const random = seededRandom(SEED);
    const below = (bound: number) => Math.floor(random() * bound);
    const pieces = [
      "",
      "A",
      "[",
      "{}",
      "- ",
      ": ",
      "\n",
      "---\n",
      "~",
      ",",
      "=",
      "*a",
      "__proto__",
    ];
    for (let round = 0; round < caseCount(100, 1000); round++) {
      const at = below(original.length);
      const text = original.slice(0, at) + pieces[below(pieces.length)] +
        original.slice(at + below(4));
      const result = await secretsOf(text).catch((error) => {
        equal(codeOf(error), "invalidArgument", `${error}\n${text}`);
        doesNotMatch(formatError(error), /zq9wk4/);
        return expected;
      });
      deepEqual(result, expected, text);
    }
  },
);

Deno.test("a template keeps only references, or refuses a value that cannot be a secret", {
  ignore,
}, async () => {
  const load = async (item: string, plain: string, options: string[] = [], name?: string) => {
    const file = await sops.encrypt(plain, options, name);
    return await loadTemplate({
      file: "t.yaml",
      text: `${CLUSTER}${item}\n${CONTROL_PLANE}`,
      readFile: () => file,
      decrypt,
    });
  };
  const patch = "patches: [{file: p.yaml}]";
  const plain =
    "machine: {env: {A: zq9wk4-a}, install: {wipe: true}}\n---\napiVersion: v1alpha1\n" +
    "kind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_AUTHKEY=zq9wk4-b]\n";
  const [first, again] = [await load(patch, plain), await load(patch, plain)];
  deepEqual(first, again);
  deepEqual([...first.secrets.values()].map(({ value }) => value), [
    "zq9wk4-a",
    "TS_AUTHKEY=zq9wk4-b",
  ]);
  const stored = first.resources.find(({ metadata }) => metadata.type === ConfigPatch.type);
  ok(stored);
  match(
    fromBinary(ConfigPatch.schema, stored.protoSpec).data,
    /A: \$\(secret:sops\.A\.\w{12}\)[^]*wipe: true[^]*name: tailscale/,
  );

  const tls = "machine: {registries: {config: {r: {tls: {ca: enE5d2s0}}}}}";
  const refusals: [Promise<unknown>, RegExp][] = [
    [load(patch, "machine: {env: {PIN: 4711}}"), /t.yaml:7: line 3 .* encrypted number/],
    [load(patch, tls), /not base64, .* encrypted_regex/],
    [load(patch, plain, [], "binary"), /as a whole/],
    [
      load("  healthchecks: [{name: h, file: h.yaml}]", "a: zq9wk4"),
      /SOPS, and cannot be a health check/,
    ],
    [
      sops.encrypt(CLUSTER).then((text) => loadTemplate({ file: "t", text })),
      /the template itself/,
    ],
  ];
  await Promise.all(refusals.map(([loading, pattern]) =>
    rejects(loading, (error) => {
      match(formatError(error), pattern);
      doesNotMatch(formatError(error), /zq9wk4|4711|enE5d2s0/);
      return true;
    })
  ));
});

function loadWith(item: string, file: string, files: TemplateFiles = {}) {
  const text = `${CLUSTER}${item}\n${CONTROL_PLANE}`;
  return loadTemplate({ file: "t.yaml", text, readFile: () => file, decrypt, ...files });
}

const MANIFEST = "  manifests: [{name: m, mode: full, file: m.yaml}]";
const CHART = "  manifests: [{name: m, mode: full, helm: {archive: a.tgz, valuesFile: v.yaml}}]";

Deno.test("encrypted values without their metadata are refused", { ignore }, async () => {
  const file = await sops.encrypt(
    "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {a: zq9wk4}}",
    [ONLY_DATA],
  );
  for (const changed of [file.replace(/ +mac: .*\n/, ""), file.replace(/^sops:[^]*/m, "")]) {
    await rejects(loadWith(MANIFEST, changed), /SOPS file: .*no "sops.mac"/);
  }
  const embedding = `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {a: ${
    JSON.stringify(file)
  }}`;
  equal((await loadWith(MANIFEST, embedding)).secrets.size, 0);
});

Deno.test("a SopsSecret stays encrypted for the operator in the cluster", { ignore }, async () => {
  const file = await sops.encrypt(
    "{apiVersion: isindir.github.com/v1alpha3, kind: SopsSecret, metadata: {name: a}, " +
      "spec: {secretTemplates: [{name: a, stringData: {a: zq9wk4}}]}}",
    ["--encrypted-suffix=Templates"],
  );
  const inline = `  manifests:\n  - name: m\n    mode: full\n    inline:\n${
    file.replace(/^(?=.)/gm, "      ")
  }`;
  for (const item of [MANIFEST, inline]) {
    const { resources, secrets } = await loadWith(item, file);
    const group = resources.find(({ metadata }) => metadata.type === KubernetesManifestGroup.type);
    ok(group);
    deepEqual(
      [parseValues(fromBinary(KubernetesManifestGroup.schema, group.protoSpec).data), secrets.size],
      [parseValues(file), 0],
    );
  }
});

Deno.test("a values file that is encrypted as a whole is refused", { ignore }, async () => {
  const file = await sops.encrypt("password: zq9wk4\n", [], "values.yaml.enc");
  await rejects(loadWith(CHART, file, { renderChart: () => Promise.resolve("") }), /as a whole/);
});

Deno.test("no message of helm is printed with a decrypted value", {
  ignore: ignore || !hasProgram("helm", "version"),
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const cwd = cleanup.adopt(await Deno.makeTempDir(), (at) => Deno.remove(at, { recursive: true }));
  await Deno.mkdir(`${cwd}/a/templates`, { recursive: true });
  await Deno.writeTextFile(`${cwd}/a/Chart.yaml`, "{apiVersion: v2, name: a, version: 1.0.0}");
  await Deno.writeTextFile(
    `${cwd}/a/templates/a.yaml`,
    '{{ if .Release.IsUpgrade }}{{ fail (print "cannot keep " .Values.password) }}{{ end }}\n' +
      "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {a: {{ .Values.password }} } }",
  );
  await new Deno.Command("helm", { args: ["package", "a"], cwd }).output();
  const archive = `${cwd}/a-1.0.0.tgz`;
  const digest = `sha256:${
    createHash("sha256").update(await Deno.readFile(archive)).digest("hex")
  }`;
  const printed: string[] = [];
  cleanup.adopt(console.error, (original) => void (console.error = original));
  console.error = (line: string) => printed.push(line);
  const { secrets } = await loadWith(CHART, await sops.encrypt("password: zq9wk4\n"), {
    renderChart: (chart) => renderChart({ ...chart, digest }, archive),
  });
  equal(secrets.size, 1);
  match(printed.join(), /cannot keep/);
  doesNotMatch(printed.join(), /zq9wk4/);
});
