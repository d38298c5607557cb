// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { maskerOf, subjectOf } from "./output_mask.ts";

Deno.test("maskerOf() masks recognizable secrets and keeps all other output", () => {
  const params = { cmd: "deploy", env: { API_TOKEN: "hunter2", HOME: "/root" } };
  const hide = maskerOf({ module: "core.cmd.shell", params, timeoutSeconds: 1 });
  for (
    const [text, masked = text] of [
      ["deploy: 3 keys in /root\r\n\nuser=me port: 80"],
      ["got hunter2 and aHVudGVyMg==", "got REDACTED and REDACTED=="],
      [
        '{"user": "me", "db_password": "a b"}\nnext',
        '{"user": "me", "db_password": REDACTED\nnext',
      ],
      ["app --db-password pw --port 80", "app --db-password REDACTED"],
      ["app --key-file a --port 80"],
      [
        "root:$y$j9T$c2FsdA$aGFzaC.Yg/x:1:\nb:!$6$salt$aGFzaGhhc2g:",
        "root:REDACTED:1:\nb:!REDACTED:",
      ],
      ["echo $1$2$3 $a$b"],
      ["ops ALL=(ALL) NOPASSWD:ALL\nops ALL = PASSWD: /bin/ls\npasswd:   files systemd"],
      ["passwd: user 'x' does not exist\ncat: /etc/passwd: Permission denied"],
      ["passwd: swordfish\n  passwd: a b", "passwd: REDACTED\n  passwd: REDACTED"],
      ["postgres://me:pw@db/app", "postgres://me:REDACTED@db/app"],
      [
        "a\n-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\nb",
        "a\nREDACTED\nREDACTED\nb",
      ],
      ["-----BEGIN PRIVATE KEY-----\nAAAA\nBB", "REDACTED\n"],
      ["AA\nBBBB\n-----END PRIVATE KEY-----\nb", "REDACTED\nb"],
    ]
  ) assert.equal(hide(String(text)), masked);
});

Deno.test("subjectOf() masks the secrets of a command, and keeps the rest of it", () => {
  const subject = (params: { cmd: string; args?: string[] }) =>
    subjectOf({ module: "core.cmd.shell", params, timeoutSeconds: 1 }).replaceAll("REDACTED", "…");
  for (
    const [cmd = "", masked = cmd] of [
      ["PGPASSWORD=pw dropdb customers", "PGPASSWORD=… dropdb customers"],
      [`TOKEN='a b'"c\\" d"e\\ f;run x`, "TOKEN=…;run x"],
      ["A_SECRET=$(echo a b) run --password 'c\nd' -v", "A_SECRET=… run --password … -v"],
      ["PGPASSWORD= psql"],
      ["su - postgres -c 'PGPASSWORD=pw dropdb a'", "su - postgres -c 'PGPASSWORD=… dropdb a'"],
      [`/bin/sh -ec "TOKEN='a b' run --password c" d`, `/bin/sh -ec "TOKEN=… run --password …" d`],
      [`sh -c "TOKEN=\\"a b\\" run" d`, `sh -c "TOKEN=… d`],
      ["git -c 'app.token=a b' push", "git -c 'app.token=… push"],
      ["curl -H 'Authorization: Bearer a' host", "curl -H 'Authorization: … host"],
      ["echo password: a b\nreboot", "echo password: …\nreboot"],
      ["cat <<E\npassword=a b\nE", "cat <<E\npassword=…\nE"],
      ["psql postgres://me:pw@db/app -c vacuum", "psql postgres://me:…@db/app -c vacuum"],
    ]
  ) assert.equal(subject({ cmd }), masked);
  assert.equal(
    subject({ cmd: "app", args: ["--password", "a b", "--token=c d", "drop"] }),
    "app --password … '--token=… drop",
  );
});
