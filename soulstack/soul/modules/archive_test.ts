// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { packTar, type TarHeader } from "modern-tar";
import { findOnDisk } from "../host/disk.ts";
import { findProgram } from "../host/programs.ts";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

const PACKERS = {
  tar: "tar cf ../archive .",
  gzip: "tar --format=pax -cf - . | gzip >../archive",
  bzip2: "tar cf - . | bzip2 >../archive",
  xz: "tar cf - . | xz -0 >../archive",
  zstd: "tar cf - . | zstd >../archive",
  zip: "zip -qry ../a.zip .; mv ../a.zip ../archive",
};

for (const [program, pack] of Object.entries(PACKERS)) {
  Deno.test(
    `core.archive unpacks what ${program} packed, enforces its limits and rejects a corrupt archive`,
    {
      ignore: !findProgram(program),
    },
    async () => {
      using host = openFolder();
      await host.sh(
        `mkdir -p in/bin in/empty; cd in; head -c 200000 /dev/urandom >bin/run; chmod 4755 bin/run; : >${
          "long".repeat(40)
        }
      echo é >é; ln é hard; ln -s ../é bin/soft; ${pack}`,
      );
      const unpack = (more = {}) =>
        task("archive.extracted", { path: host.at("archive"), dest: host.at("out/deep"), ...more });
      await refuse(host, unpack({ max_size: "10KiB" }), /raise max_size/);
      await refuse(host, unpack({ max_entries: 2 }), /raise max_entries/);
      await converge(host, unpack());
      strictEqual(
        await host.sh("diff -r -x '.soul-archive-*' in out/deep; readlink out/deep/bin/soft"),
        "../é",
      );
      strictEqual(findOnDisk(host.at("out/deep/bin/run"))?.mode, 0o755);
      const bytes = Deno.readFileSync(host.at("archive"));
      const middle = bytes.length >> 1;
      Deno.writeFileSync(host.at("archive"), bytes.fill(7, middle, middle + 8));
      // A plain tar has no checksum of its content.
      if (program !== "tar") await refuse(host, unpack(), /unpack_failed/);
      Deno.truncateSync(host.at("archive"), middle);
      await refuse(host, unpack(), /unpack_failed/);
    },
  );
}

Deno.test("core.archive writes nothing if an entry would escape the destination", async () => {
  using host = openFolder();
  await host.sh("mkdir out other; ln -s ../other out/there");
  const link = (name: string, linkname: string) => ({ name, linkname, type: "symlink" as const });
  const cases: Omit<TarHeader, "size">[][] = [
    [{ name: "../other/f" }],
    [{ name: host.at("other/f") }],
    [{ name: "there/f" }],
    [link("l", host.at("other"))],
    [link("d/l", "../../other")],
    [link("self", "."), link("l", "self/..")],
    [link("self", "."), link("self/l", "..")],
    [{ name: "h", type: "link", linkname: "../archive" }],
    [{ name: "pipe", type: "fifo" }],
  ];
  const unpack = task("archive.extracted", { path: host.at("archive"), dest: host.at("out") });
  for (const headers of cases) {
    Deno.writeFileSync(
      host.at("archive"),
      await packTar(
        [{ name: "fine" }, ...headers].map((header) => ({ header: { ...header, size: 0 } })),
      ),
    );
    await refuse(host, unpack, /unsafe_entry/);
  }
  for (const text of ["", "<html>Not found</html>", "<p>".repeat(1000)]) {
    Deno.writeTextFileSync(host.at("archive"), text);
    await refuse(host, unpack, /unpack_failed/);
  }
});

Deno.test("core.archive lets archives share a destination, and rolls back to an earlier version", async () => {
  using host = openFolder();
  await host.sh(
    "echo 1 >app; tar cf v1 app; echo 2 >app; tar cf v2 app; : >more; tar cf other more",
  );
  const tasks = ["v1", "other", "v1", "v2", "other", "v1"].map((name) =>
    task("archive.extracted", { path: host.at(name), dest: host.at("out") })
  );
  await expect(host, "changed changed ok changed ok changed", tasks);
  strictEqual(await host.sh("cat out/app"), "1");
});

Deno.test("core.archive restores only the files that another archive has overwritten", async () => {
  using host = openFolder();
  await host.sh(
    "echo 1 | tee LICENSE >data; tar cf a LICENSE data; echo 2 >LICENSE; tar cf b LICENSE",
  );
  const unpack = (name: string) =>
    task("archive.extracted", { path: host.at(name), dest: host.at("out") });
  await expect(host, "changed changed", [unpack("a"), unpack("b")]);
  await host.sh("echo users >out/data");
  const { changes } = await converge(host, unpack("a"));
  match(changes.join(), /, replacing \S+\/out\/LICENSE$/);
  strictEqual(await host.sh("cat out/LICENSE out/data; ls -A out | wc -l"), "1\nusers\n3");
});

Deno.test("core.archive corrects an owner without extracting, and only on what it has created", {
  ignore: Deno.uid() !== 0,
}, async () => {
  using host = openFolder();
  await host.sh(`mkdir -p in/bin in/data out/bin other; touch in/bin/run in/conf other/users
    echo none >in/data/users; tar cf archive -C in .`);
  const params = { path: host.at("archive"), dest: host.at("out") };
  const unpack = (owner: number) => task("archive.extracted", { ...params, owner });
  const owners = async () =>
    (await host.sh("cd out; stat -c %u . bin bin/run conf data data/users")).split("\n").join(" ");
  const tasks = [unpack(7), task("file.present", { path: host.at("out/conf"), owner: 0 })];
  await expect(host, "changed changed", tasks);
  await host.sh("echo many >out/data/users");
  await expect(host, "ok ok", tasks);
  strictEqual(await owners(), "0 0 7 0 7 7");

  await host.sh("chown 8 out/data/users");
  deepStrictEqual((await converge(host, unpack(7))).changes, [
    `change the owner of ${host.at("out/data/users")}`,
  ]);
  await converge(host, unpack(9));
  deepStrictEqual([await owners(), await host.sh("cat out/data/users")], ["0 0 9 0 9 9", "many"]);

  // The owner replaces a directory with a link, and adds a name to the marker.
  await host.sh(`rm -r out/data; ln -s ../other out/data; touch out/key
    printf '\\nkey\\n../other/users' | tee -a out/.soul-archive-*`);
  await expect(host, "ok", [unpack(9)]);

  // The marker of 0.7.0 also lists the directories that existed before.
  await host.sh("printf 'bin/\\nbin/run' | tee out/.soul-archive-*");
  match((await converge(host, unpack(7))).warnings.join(), /keep their owner.*out\/bin$/);
  strictEqual(await host.sh("stat -c %u out/bin out/bin/run"), "0\n7");
});
