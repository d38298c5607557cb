// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { diffMasked, maskConfig, maskDocument } from "./mask.ts";

function configOf(machine: object, ...documents: object[]): string {
  return [{ version: "v1alpha1", machine }, ...documents].map((each) => JSON.stringify(each))
    .join("\n---\n");
}

function diffOf(before: string, after: string): string {
  return diffMasked(maskConfig(before), maskConfig(after));
}

Deno.test("a diff masks the variables around a harmless change, whatever their names are", () => {
  const env = { AWS_SECRET_ACCESS_KEY: "hush", DSN: "hush", WEBHOOK: "https://a.test/hush" };
  const diff = diffOf(configOf({ env }), configOf({ env: { ...env, TZ: "Europe/Berlin" } }));
  match(diff, /^ +DSN: REDACTED\n\+ +TZ: Europe\/Berlin$/m);
  doesNotMatch(diff, /hush/);
});

Deno.test("a diff shows that a masked value changes, and nothing of it", () => {
  const [before, after] = ["hush1", "hush2"].map((DSN) => configOf({ env: { DSN } }));
  match(diffOf(before ?? "", after ?? ""), /^- +DSN: REDACTED\n\+ +DSN: REDACTED$/m);
  strictEqual(diffOf(before ?? "", before ?? ""), "");
});

Deno.test("a diff masks free text and credentials, and keeps the settings between them", () => {
  const content = [
    '[plugins."io.containerd.cri.v1.images"]',
    "  discard_unpacked_layers = false",
    "  max_downloads = 10",
    '  login = "hush"',
    "# hush",
    "hushAAAA==",
    "hushAAA=",
  ].join("\n");
  const diff = diffOf(
    "",
    configOf({
      env: { https_proxy: "http://me:hush@proxy:3128", DB_PIN: "7777", A: "$(secret:a)" },
      files: [{ path: "/var/a", content }, { path: "/var/b", content: "hush=1" }],
      kubelet: { extraArgs: { "max-pods": "200", "cloud-token": "hush" } },
      install: { image: `factory.test/installer/${"ab".repeat(6)}${"7".repeat(52)}:v1.13.0` },
      pods: [{ spec: { containers: [{ args: ["--v=2", "-p", "hush"] }] } }],
    }, {
      apiVersion: "v1alpha1",
      kind: "ExtensionServiceConfig",
      name: "vpn",
      environment: ["LOGIN=hush", "LOG_LEVEL=debug"],
    }),
  );
  doesNotMatch(diff, /hush|7777/);
  for (
    const shown of [
      "discard_unpacked_layers = false",
      "max_downloads = 10",
      "login = REDACTED",
      "http://me:REDACTED@proxy:3128",
      "A: $(secret:a)",
      "path: /var/b",
      'max-pods: "200"',
      "--v=2",
      "LOGIN=REDACTED",
      "LOG_LEVEL=debug",
      "REDACTED:v1.13.0",
    ]
  ) ok(diff.includes(shown), `${shown} is missing in\n${diff}`);
});

Deno.test("no value of a Kubernetes Secret is shown, also in an inline manifest", () => {
  const secret = { kind: "Secret", stringData: { host: "hush", port: 7777 } };
  const contents = "kind: Secret\nstringData:\n  host: hush\n---\nkind: Pod\nimage: nginx:1\n";
  const env = [{ name: "TZ", value: "UTC" }, { name: "DSN", value: "hush" }];
  const documents = [secret, { kind: "List", items: [secret] }, { contents }, { env }];
  const diff = diffMasked("", JSON.stringify(documents.map((each) => maskDocument(each))));
  doesNotMatch(diff, /hush|7777/);
  match(diff, /image: nginx:1.*"UTC".*"DSN"/);
});

Deno.test("a harmless name does not show a value that has more than a setting", () => {
  const env = {
    DB_HOST: "root:hush@tcp(db)/shop",
    https_proxy: "http://me:hush/1@proxy:3128",
    SLACK_PATH: "/services/T000/B000/hush5hush5hush5hush5hush5",
    APP_IMAGE: `registry.test/app@sha256:${"ab".repeat(32)}`,
  };
  const content = 'users:\n  ["hush"]\nname=shop&sig=hush\nhost=db;login=hush\n';
  const diff = diffOf("", configOf({ env, files: [{ path: "/var/a", content }] }));
  doesNotMatch(diff, /hush/);
  match(diff, /registry\.test\/app@sha256:abab/);
});

Deno.test("a URL whose password is a reference to a secret stays readable", () => {
  const env = {
    http_proxy: "http://me:$(secret:_site-proxy@1)@proxy:3128",
    https_proxy: "http://me:$(secret:proxy)@proxy:3128",
    ftp_proxy: "http://me:$(secret:proxy)hush@proxy:3128",
    all_proxy: "http://me:$(secret:proxy)@proxy:3128?a=hush",
  };
  const diff = diffOf("", configOf({ env }));
  for (const url of [env.http_proxy, env.https_proxy]) ok(diff.includes(url), diff);
  doesNotMatch(diff, /hush/);
});

Deno.test("a diff masks the configuration and the variables in kernel arguments, and signed URLs", () => {
  const extraKernelArgs = [
    "talos.config.inline=KLUv/hush+hush==",
    "talos.config.early=KLUv/hush+hush==",
    "talos.environment=DSN=hush",
    "talos.environment=https_proxy=http://proxy:3128",
    "talos.config=https://a.test/config?ref=release-1.2&sig=hush%2Bhush&mac=${mac}",
  ];
  const diff = diffOf("", configOf({ install: { extraKernelArgs } }));
  doesNotMatch(diff, /hush/);
  match(
    diff,
    /DSN=REDACTED\n.*=http:\/\/proxy:3128\n.*ref=release-1\.2&sig=REDACTED&mac=\$\{mac\}/,
  );
});
