// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { type TaskEvent, Verdict } from "../../../proto/gen/soul/keeper_pb.ts";
import { findOnDisk } from "../host/disk.ts";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

Deno.test("core.file creates, changes and removes a file, and keeps the attributes that a task omits", async () => {
  using host = openFolder();
  const path = host.at("a b");
  await converge(host, task("file.present", { path, content: "one\ntwo\n" }));
  strictEqual(findOnDisk(path)?.mode, 0o644);
  await converge(host, task("file.present", { path, mode: "0755" }));
  const { diff } = await converge(host, task("file.present", { path, content: "one\nдва\n" }));
  strictEqual(diff, `--- ${path}\n+++ ${path}\n@@ -1,2 +1,2 @@\n one\n-two\n+два\n`);
  deepStrictEqual([findOnDisk(path)?.mode, Deno.readTextFileSync(path)], [0o755, "one\nдва\n"]);
  await converge(host, task("file.absent", { path }));
  strictEqual(await host.sh("ls -A"), "");
});

Deno.test("core.file keeps the copy of a large private file private, and shows no diff", async () => {
  using host = openFolder();
  await host.sh("head -c 3000000 /dev/urandom >key; chmod 600 key");
  const { diff } = await converge(
    host,
    task("file.present", { path: host.at("copy"), src: host.at("key") }),
  );
  match(diff, /not shown: the file is not world-readable/);
  strictEqual(findOnDisk(host.at("copy"))?.mode, 0o600);
  await host.sh("cmp key copy");
});

Deno.test("no module writes through a symbolic link at its path", async () => {
  using host = openFolder();
  await host.sh("mkdir d; echo kept >d/f; ln -s d/f link; ln -s d dirlink");
  const path = host.at("link");
  await refuse(host, task("line.present", { path, line: "x" }), /name its target "d\/f"/);
  await refuse(host, task("file.present", { path, mode: "0777" }), /wrong_kind/);
  await refuse(
    host,
    task("directory.absent", { path: host.at("dirlink/"), recursive: true }),
    /wrong_kind/,
  );
  await converge(host, task("file.present", { path, content: "new" }));
  await converge(host, task("file.absent", { path: host.at("dirlink") }));
  strictEqual(await host.sh("cat d/f link"), "kept\nnew");
});

Deno.test("core.directory makes parents and removes content only when requested", async () => {
  using host = openFolder();
  const path = host.at("a/b/c/");
  await refuse(host, task("directory.present", { path }), /set parents/);
  await refuse(host, task("file.present", { path: `${path}f` }), /directory_missing/);
  await converge(host, task("directory.present", { path, parents: true, mode: "0700" }));
  await converge(host, task("directory.present", { path, mode: "1770" }));
  deepStrictEqual([findOnDisk(host.at("a"))?.mode, findOnDisk(path)?.mode], [0o755, 0o1770]);
  await refuse(host, task("file.absent", { path: host.at("a") }), /it is a directory/);
  await refuse(host, task("directory.absent", { path: host.at("a") }), /set recursive/);
  await converge(host, task("directory.absent", { path: host.at("a"), recursive: true }));
  strictEqual(await host.sh("ls -A"), "");
});

Deno.test("a directory that another process creates concurrently is accepted", async () => {
  using host = openFolder();
  const mkdir = Deno.mkdirSync;
  const race = async (rival: (path: string) => void, statuses: string, params: JsonObject) => {
    Deno.mkdirSync = (path, options) => {
      rival(String(path));
      mkdir(path, options);
    };
    try {
      return await expect(host, statuses, [task("directory.present", params)]);
    } finally {
      Deno.mkdirSync = mkdir;
    }
  };
  const path = host.at("a/b");
  await race((path) => mkdir(path, { mode: 0o711 }), "changed", {
    path,
    parents: true,
    mode: "0750",
  });
  deepStrictEqual([findOnDisk(host.at("a"))?.mode, findOnDisk(path)?.mode], [0o711, 0o750]);

  // A directory without requested attributes is created with its final mode, subject to the umask.
  const modes: unknown[] = [];
  Deno.mkdirSync = (at, options) => {
    modes.push(options?.mode);
    mkdir(at, options);
  };
  const inner = task("directory.present", { path: host.at("c/d"), parents: true, mode: "0750" });
  await expect(host, "changed", [inner]).finally(() => Deno.mkdirSync = mkdir);
  deepStrictEqual(modes, [0o755, 0o700]);

  const link = { path: host.at("link"), mode: "0777" };
  const [event] = await race((at) => Deno.symlinkSync(path, at), "failed", link);
  match(event?.error?.message ?? "", /File exists/);
  strictEqual(findOnDisk(path)?.mode, 0o750);
});

Deno.test("a dry run of random tasks on the same paths predicts the real run", async () => {
  const seed = SEED;
  const random = seededRandom(seed);
  const pick = <T>(...items: T[]) => items[Math.floor(random() * items.length)] as T;
  using host = openFolder();
  const somewhere = () => host.at(pick("a", "b", "a/a", "a/b", "a/a/a", "b/../a"));
  const told = (event: TaskEvent) => [event.status, event.changes, event.diff, event.registerData];
  for (let round = 0; round < 10; round++) {
    const tasks = Array.from({ length: 20 }, () => {
      const [path, line, mode, flag] = [
        somewhere(),
        pick("x", "y"),
        pick(null, "0755", "0700"),
        pick(true, false),
      ];
      return {
        ...pick(
          task("file.present", { path, content: line, mode }),
          task("file.present", { path, src: somewhere() }),
          task("file.absent", { path }),
          task("directory.present", { path, mode, parents: flag }),
          task("directory.absent", { path, recursive: flag }),
          task("line.present", { path, line, create: flag }),
          task("line.absent", { path, line }),
        ),
        failedVerdict: Verdict.NEVER,
      };
    });
    const dry = await host.apply(tasks, true);
    for (const [index, event] of (await host.apply(tasks)).entries()) {
      deepStrictEqual({ BATUTA_SEED: seed, told: told(dry[index] as TaskEvent) }, {
        BATUTA_SEED: seed,
        told: told(event),
      });
    }
  }
});

Deno.test("a dry run reports the effects of a command as unknown", async () => {
  using host = openFolder();
  await expect(host, "unknown unknown unknown unknown changed", [
    task("exec.run", { cmd: "mkdir", args: [host.at("d")] }),
    task("file.present", { path: host.at("d/f") }),
    task("directory.absent", { path: host.at("d") }),
    task("noop.run", {}, { onchangesIdx: [0] }),
    task("file.present", { path: host.at("f") }),
  ], true);
  strictEqual(await host.sh("ls -A"), "");
});

Deno.test("a removal rejects a path that ends in a dot segment, and warns about wildcards", async () => {
  using host = openFolder();
  await host.sh("mkdir -p app/releases; touch app/a.log");
  for (const end of ["..", ".", "../", "../releases"]) {
    const path = host.at(`app/releases/${end}`);
    if (end.endsWith("releases")) await converge(host, task("directory.absent", { path }));
    else await refuse(host, task("directory.absent", { path, recursive: true }), /protected/);
  }
  const path = host.at("app/*");
  const events = await expect(host, "ok ok", [
    task("file.absent", { path }),
    task("directory.absent", { path }),
  ]);
  for (const { warnings } of events) match(warnings.join(), /Wildcards are not expanded/);
});

Deno.test("core.file writes binary content", async () => {
  using host = openFolder();
  const bytes = Uint8Array.of(0, 255, 10, 128);
  await converge(
    host,
    task("file.present", { path: host.at("f"), content_base64: bytes.toBase64() }),
  );
  deepStrictEqual(Deno.readFileSync(host.at("f")), bytes);
  await refuse(
    host,
    task("file.present", { path: host.at("f"), content_base64: null }),
    /no value/,
  );
});

Deno.test("a file is replaced only if validate accepts the new content", async () => {
  using host = openFolder();
  await host.sh("mkdir 'a $b'");
  const params = { path: host.at("a $b/f"), validate: "! grep -H bad '%s' && test -s %s" };
  await converge(host, task("file.present", { ...params, content: "good\n" }));
  for (
    const each of [
      task("file.present", { ...params, content: "bad\n" }),
      task("line.present", { ...params, line: "bad" }),
      task("block.present", { ...params, block: "bad" }),
    ]
  ) await refuse(host, each, /validation_failed.*a \$b\/f:bad/, "changed");
  await refuse(
    host,
    task("line.absent", { ...params, line: "good" }),
    /validation_failed/,
    "changed",
  );
  await refuse(host, task("file.present", { ...params, validate: "nginx -t" }), /"%s"/);
  const nested = { path: host.at("g"), validate: "sh -c '! grep bad %s'" };
  await converge(host, task("file.present", { ...nested, content: "good\n" }));
  const bad = task("file.present", { ...nested, content: "bad\n" });
  await refuse(host, bad, /validation_failed/, "changed");
});

Deno.test("core.file.read returns text and bytes, up to its limit", async () => {
  using host = openFolder();
  await host.sh(String.raw`printf 'ä\r\n' >text; printf '\377' >binary; truncate -s 1048577 large`);
  const read = (name: string) => task("file.read", { path: host.at(name) });
  const events = await expect(host, "ok ok", [read("text"), read("binary")], true);
  deepStrictEqual(
    events.map(({ registerData }) => [registerData?.content, registerData?.content_base64]),
    [["ä\r\n", "w6QNCg=="], [null, "/w=="]],
  );
  await refuse(host, read("large"), /limit is 1 MiB/);
  await refuse(host, read("none"), /file_missing/);
});

Deno.test("core.file.read reports whether every user can read the file", async () => {
  using host = openFolder();
  await host.sh("mkdir -m 750 closed; touch key closed/key; chmod 640 key; chmod 755 .");
  const paths = ["/etc/passwd", host.at("key"), host.at("closed/key")];
  const events = await expect(host, "ok ok ok", paths.map((path) => task("file.read", { path })));
  deepStrictEqual(events.map((each) => each.registerData?.world_readable), [true, false, false]);
});
