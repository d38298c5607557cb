// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, ok, strictEqual } from "node:assert";
import { CodedError } from "../../base/errors.ts";
import { parseTemplate } from "./template.ts";
import type { Value } from "./values.ts";

const DATA: Value = {
  host: "db-1.example.org",
  port: 5432n,
  load: 2500000,
  tags: ["a", "b"],
  sizes: { small: 1n, large: 9n },
  nothing: null,
};

/** Templates, each with the output of Go's implementation. */
const FILLED: readonly (readonly [string, string])[] = [
  ["{{ .host }}:{{ .port }}", "db-1.example.org:5432"],
  ["sizes:{{ toYaml .sizes | nindent 2 }}", "sizes:\n  large: 9\n  small: 1"],
  ['{{ keys .sizes }} {{ required "no port" .port }}', "[large small] 5432"],
  ["{{ .load }}", "2.5e+06"],
  ["{{ range $i, $t := .tags }}{{ if $i }}, {{ end }}{{ $t }}{{ end }}", "a, b"],
  ["{{ range $k, $v := .sizes }}{{ $k }}={{ $v }};{{ end }}", "large=9;small=1;"],
  ["a\n  {{- with .nothing }}x{{ else }}\nnone{{ end }}", "a\nnone"],
  ['{{ define "t" }}<{{ . }}>{{ end }}{{ template "t" .port }}', "<5432>"],
  ['{{ printf "%-6s|%04d|%.1f" "ab" 7 2.25 }}', "ab    |0007|2.2"],
  ["{{ .nothing }} {{ .tags }} {{ .sizes }}", "<no value> [a b] map[large:9 small:1]"],
  ['{{ .tags | join "-" | upper | quote }}', '"A-B"'],
  ["{{ $n := 0 }}{{ range 4 }}{{ $n = add $n . }}{{ end }}{{ $n }}", "6"],
  ['{{ or .nothing "x" }}{{ and .port 0 }}', "x0"],
  ['{{ float64 "1 " }} {{ float64 "0o1" }} {{ float64 "-1.5e1" }}', "0 0 -15"],
];

for (const [text, filled] of FILLED) {
  Deno.test(`S48: parseTemplate() renders ${text}`, () => {
    strictEqual(parseTemplate({ name: "t", text }).fill(DATA), filled);
  });
}

/** Invalid templates, each with the expected error. */
const REFUSED: readonly (readonly [string, RegExp])[] = [
  ["a\n{{ .host", /^Cannot read template "t": line 2, column 1: .*"}}"/],
  ["{{ if .port }}", /a block has no "end"/],
  ["{{ nosuch .port }}", /column 4: there is no function "nosuch"/],
  ["{{ $x }}", /there is no variable "\$x"/],
  ["{{ .prot }}", /^Cannot render template "t": line 1, column 4: the data has no key "prot"/],
  ["{{ upper .port }}", /"upper" needs an argument of type string, but got int/],
  ["{{ eq .port 1.5 }}", /cannot be compared/],
  ['{{ required "give a name" .nothing }}', /give a name/],
  ["{{ until 2000000 }}", /at most 1000000 items/],
  ['{{ regexMatch "(?=a)" "a" }}', /RE2 syntax/],
  ["{{ div 1 0 }}", /division by zero/],
  [
    '{{ define "t" }}{{ template "r" }}{{ end }}{{ define "r" }}{{ template "r" }}{{ end }}{{ template "r" }}',
    /call each other more than/,
  ],
];

function refusalOf(text: string, limits = {}): CodedError {
  try {
    parseTemplate({ name: "t", text }, limits).fill(DATA);
  } catch (error) {
    if (error instanceof CodedError) return error;
    throw error;
  }
  throw new Error("nothing was refused");
}

for (const [text, message] of REFUSED) {
  Deno.test(`parseTemplate() refuses ${text}`, () => match(refusalOf(text).message, message));
}

Deno.test("parseTemplate() enforces the limits on steps, output size and nesting", () => {
  const nested = "{{ range 1000 }}{{ range 1000 }}{{ range 1000 }}x{{ end }}{{ end }}{{ end }}";
  match(refusalOf(nested, { steps: 10_000 }).message, /more than 10000 steps/);
  match(refusalOf(nested, { length: 1_000 }).message, /more than 1000 characters/);
  match(refusalOf('{{ repeat 999999999 "long" }}').message, /"repeat" would create more than/);
  match(refusalOf(`{{ ${"(".repeat(5_000)}1${")".repeat(5_000)} }}`).message, /nested deeper/);
});

Deno.test("a template never quotes its data in an error", () => {
  const { message } = refusalOf('{{ index .tags "secret" }}{{ .host.secret }}');
  ok(!message.includes("db-1"));
});

Deno.test("fields lists the top-level data keys that a template references", () => {
  const text =
    "{{ .a.b }}{{ if .c }}{{ $.d }}{{ else }}{{ .e }}{{ end }}{{ with .f }}{{ .g }}{{ end }}";
  strictEqual([...parseTemplate({ name: "t", text }).fields].sort().join(" "), "a c d e f");
});

Deno.test("toYaml writes keys in order without a last newline, and fromYaml reads it back", () => {
  const fill = (text: string) =>
    parseTemplate({ name: "t", text }).fill({ b: ["yes"], a: 1_000_000n });
  strictEqual(fill("{{ toYaml . }}"), 'a: 1000000\nb:\n- "yes"');
  strictEqual(fill("{{ toYaml . | fromYaml }}"), "map[a:1000000 b:[yes]]");
});
