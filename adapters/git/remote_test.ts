// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, throws } from "node:assert/strict";
import { parseGitUrl, parseHostKeys } from "./remote.ts";

Deno.test("parseGitUrl accepts the forms that git hosts show", () => {
  const ssh = { scheme: "ssh", user: "git", host: "git.test", port: 22 };
  const rows = {
    "HTTPS://Git.test:8443/a/b.git/": { scheme: "https", href: "https://git.test:8443/a/b.git" },
    "git@git.test:a/b.git": { ...ssh, path: "a/b.git" },
    "ssh://git.test/~/my%20repo": { ...ssh, path: "~/my repo" },
    "git@git.test:v3/org/My%20Project/repo": { ...ssh, path: "v3/org/My%20Project/repo" },
    "https://org@dev.azure.com/org/My%20Project/_git/a": {
      scheme: "https",
      href: "https://dev.azure.com/org/My%20Project/_git/a",
    },
    "ssh://ci@[::1]:2222/a.git": { ...ssh, user: "ci", host: "::1", port: 2222, path: "/a.git" },
  };
  for (const [text, parsed] of Object.entries(rows)) deepStrictEqual(parseGitUrl(text), parsed);
});

Deno.test("parseGitUrl refuses other transports, commands and credentials, and shows no secret", () => {
  for (
    const text of [
      "http://git.test/hunter2",
      "file:///srv/hunter2",
      "/srv/hunter2",
      "https://ci:hunter2@git.test/a",
      "https://hunter2@git.test/a",
      "https://git.test/a?token=hunter2",
      "git@git.test:a'; echo hunter2'",
      "git@git.test:--hunter2",
      "ssh://git.test/",
      "ssh://git.test/a%27hunter2",
      "https://hunter2@dev.azure.com/org/a/_git/a",
    ]
  ) {
    throws(() => parseGitUrl(text), (error: Error) => {
      doesNotMatch(error.message, /hunter2/);
      return error.message.startsWith("the repository URL");
    }, text);
  }
});

Deno.test("parseHostKeys reads keys and fingerprints as the OpenSSH tools print them", () => {
  const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID32cp/wpkwU7IoT+93uMj+b5uwrmYOlrdsPWR/vyCW3";
  const fingerprint = "SHA256:m4CAJCCnEAJlQlOh/TvpPUuz6PByHhzuU2tbmRqCTyU";
  deepStrictEqual(
    parseHostKeys(
      `# git.test:22\r\n[git.test]:22 ${key}\r\n\r\n${key} root@host\n256 ${fingerprint} host (ED25519)`,
    ),
    [`ssh-ed25519 ${fingerprint}`, `ssh-ed25519 ${fingerprint}`, fingerprint],
  );
  for (const text of ["SHA256:short", "MD5:00:11", `@revoked git.test ${key}`]) {
    throws(() => parseHostKeys(text), { code: "invalidArgument" });
  }
});
