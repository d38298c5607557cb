// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares `core.archive` with GNU tar and unzip on archives of seeded random trees. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { findProgram } from "../host/programs.ts";
import { expect, openFolder, refuse, task } from "../testing.ts";

type Folder = ReturnType<typeof openFolder>;

const NAMES = [
  "a",
  "BZh9",
  "é",
  "e\u0301",
  "日本",
  "\ufeffb",
  "a b",
  "c\\d",
  "-x",
  "\ufffd",
  "f=1",
];
const LONG_NAMES = ["l".repeat(99), "m".repeat(100), "я".repeat(110), "new\nline"];
/** Prints each path with its type, mode, time, link count, link target and checksum. */
const LISTING = String
  .raw`find . -mindepth 1 ! -name '.soul-archive-*' \( -type f -printf '%p %m %Ts %n\n' -o -printf '%p %y %m %l\n' \) | sort
find . -type f ! -name '.soul-archive-*' -exec cksum {} + | sort`;

const TAR_OPTIONS = [
  "--format=v7",
  "--format=ustar",
  "--format=oldgnu --sparse",
  "--format=gnu --sparse --label=volume",
  "--format=gnu --blocking-factor=1 --gzip",
  "--format=pax --pax-option=comment=global",
  ...["0.0", "0.1", "1.0"].map((version) => `--format=pax --sparse --sparse-version=${version}`),
];

/** Writes a random tree to `in/top`. */
function writeTree(host: Folder, random: () => number, names: readonly string[]): void {
  const below = (limit: number) => Math.floor(random() * limit);
  const bytes = (length: number) => Uint8Array.from({ length }, () => below(256));
  const directories = [host.at("in/top")];
  Deno.mkdirSync(host.at("in/top"), { recursive: true });
  for (const name of names) {
    const path = `${directories[below(directories.length)]}/${name}`;
    const kind = below(5);
    if (kind === 0) {
      Deno.mkdirSync(path, { mode: below(2) ? 0o755 : 0o700 });
      directories.push(path);
    } else if (kind === 1) Deno.symlinkSync(names[below(names.length)] ?? "", path);
    else {
      Deno.writeFileSync(path, bytes([0, 1, 511, 512, 513, 5000][below(6)] ?? 0));
      Deno.chmodSync(path, [0o644, 0o600, 0o755, 0o444][below(4)] ?? 0);
      Deno.utimeSync(path, 0, 2 * (300_000_000 + below(500_000_000)));
      if (kind === 2) Deno.linkSync(path, host.at(`in/top/hard${below(1e9)}`));
    }
  }
  using file = Deno.openSync(host.at("in/top/holes"), { create: true, write: true, mode: 0o644 });
  // More than 4, 25 and about 45 regions each need another block for the map.
  const regions = [0, 1, 5, 26, 60][below(5)] ?? 0;
  for (let region = 0; region < regions; region++) {
    file.seekSync(region * 16_384 + below(2) * 4096, Deno.SeekMode.Start);
    file.writeSync(bytes(100));
  }
  if (below(2)) file.truncateSync(regions * 16_384 + 9000);
  file.utimeSync(0, 1_000_000_000);
}

/** Packs with one script, unpacks into `theirs` with another, and compares that with the module. */
async function compare(host: Folder, pack: string, unpack: string, strip = 0): Promise<void> {
  const theirs = await host.sh(`export LC_ALL=C.UTF-8 TZ=UTC; (cd in; ${pack})
    mkdir theirs; cd theirs; ${unpack}; export LC_ALL=C; ${LISTING}`);
  const params = { path: host.at("a.zip"), dest: host.at("ours"), strip_components: strip };
  await expect(host, "changed", [task("archive.extracted", params)]);
  strictEqual(
    await host.sh(`cd ours; ${LISTING}`),
    theirs,
    `BATUTA_SEED=${SEED}: ${pack}, strip ${strip}`,
  );
}

Deno.test("core.archive unpacks every tar format as GNU tar does", async () => {
  const random = seededRandom(SEED);
  for (const [index, options] of [...TAR_OPTIONS, ...TAR_OPTIONS].entries()) {
    using host = openFolder();
    const isShort = /v7|ustar/.test(options);
    writeTree(host, random, isShort ? NAMES : [...NAMES, ...LONG_NAMES]);
    // The ustar format splits a long path into two fields.
    if (options.includes("ustar")) {
      await host.sh(`mkdir -p in/top/${"d".repeat(90)}/${"e".repeat(90)}`);
    }
    const [top, strip] = index < TAR_OPTIONS.length ? ["top", 0] : ["./top", 1 + index % 2];
    await compare(
      host,
      `tar ${options} -cf ../a.zip ${top}`,
      `tar -xf ../a.zip --strip-components=${strip}`,
      strip,
    );
  }
});

Deno.test("core.archive unpacks every zip variant as unzip does", {
  ignore: !findProgram("zip") || !findProgram("unzip"),
}, async () => {
  const random = seededRandom(SEED);
  for (const options of ["", "-0", "-fz", "-fd", "-D"]) {
    using host = openFolder();
    writeTree(host, random, [...NAMES, ...LONG_NAMES.slice(0, -1)]);
    // zip cannot write a link with a data descriptor.
    if (options === "-fd") await host.sh("find in -type l -delete");
    await compare(host, `zip -qry ${options} ../a.zip top`, "unzip -q ../a.zip");
  }
});

Deno.test("core.archive refuses names that it cannot create as tar and unzip do", {
  ignore: !findProgram("zip"),
}, async () => {
  using host = openFolder();
  await host.sh(String.raw`mkdir in; cd in; latin=$(printf 'caf\351'); : >$latin; ln -s $latin link
    : >'v;1'; : >é; : >"$(printf 'a\tb')"
    for format in gnu pax; do tar --format=$format -cf ../$format $latin; done; tar -cf ../target link
    zip -q ../latin.zip $latin; zip -q ../version.zip v*; zip -q ../tab.zip a*; zip -qX ../dos.zip é
    cd ..; rm -r in`);
  // Say that the archive comes from DOS, and clear the flag for UTF-8.
  const dos = readFileSync(host.at("dos.zip"));
  const central = dos.indexOf("PK\x01\x02");
  writeFileSync(
    host.at("dos.zip"),
    dos.fill(0, central + 5, central + 6).fill(0, central + 9, central + 10).fill(0, 7, 8),
  );
  for (const name of ["gnu", "pax", "target", "latin.zip", "version.zip", "tab.zip", "dos.zip"]) {
    const unpack = task("archive.extracted", { path: host.at(name), dest: host.at("out") });
    await refuse(host, unpack, /the name .*pack the archive again/);
  }
});

Deno.test("core.archive unpacks a tar archive with damaged metadata, or refuses it", async () => {
  const random = seededRandom(SEED);
  using host = openFolder();
  writeTree(host, random, LONG_NAMES);
  await host.sh("tar --format=pax -S -cf pax -C in top; tar --format=gnu -S -cf gnu -C in top");
  const params = { path: host.at("damaged"), dest: host.at("out"), max_size: "4MiB" };
  for (let round = 0; round < 60; round++) {
    const bytes = readFileSync(host.at(round % 2 ? "pax" : "gnu"));
    const digits = [...bytes.toString("latin1").matchAll(/\d(?=\d*[ \n\0])/g)];
    const at = digits[Math.floor(random() * digits.length)]?.index ?? 0;
    bytes[at] = Buffer.from("09\n -\xff", "latin1")[round % 6] ?? 0;
    writeFileSync(params.path, bytes);
    const [event] = await host.apply([task("archive.extracted", params)], true);
    ok(event);
    match(
      event.error?.code ?? "",
      /^$|unpack_failed|unsafe_entry|too_large/,
      `BATUTA_SEED=${SEED}`,
    );
  }
});
