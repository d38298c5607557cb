// SPDX-License-Identifier: AGPL-3.0-or-later

import { generateIdentity, identityToRecipient } from "age-encryption";
import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { type ArchiveOptions, createArchives, nameOfBackup } from "./archive.ts";
import { backupOf, fakeSnapshot } from "./testing.ts";
import { unpackBackup } from "./unpack.ts";

const OWNER = { uuid: "u", key: new Uint8Array(32).fill(7) };
const { signal } = new AbortController();

function openFolder(options: Partial<ArchiveOptions> = {}) {
  const folder = Deno.makeTempDirSync();
  const archive = createArchives({ folder, clock: systemClock, recoveryKeys: [], ...options })(
    undefined,
  );
  ok(archive);
  return {
    ...archive,
    folder,
    [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }),
  };
}

Deno.test("nameOfBackup() encodes the negated timestamp in hexadecimal", () => {
  strictEqual(nameOfBackup(1701184522_999), "FFFFFFFF9A99FBF6.snapshot");
});

Deno.test("a snapshot is read back unchanged, whatever its chunk size", async () => {
  using archive = openFolder();
  // 476 bytes of secrets, their length and the checksum make the last cases fill their frames, and
  // a batch of eight frames, exactly.
  const secrets = { secretboxEncryptionSecret: "s".repeat(444) };
  for (
    const [size, piece] of [[512, 1], [4096, 31], [4096, 33], [65_536, 1e6], [1 << 20, 50_000], [
      130_560,
      4096,
    ], [523_776, 32_768]] as const
  ) {
    const bytes = fakeSnapshot(size);
    const { name } = await archive.save(OWNER, { ...backupOf(bytes, piece), secrets }, signal);
    ok(bytes.equals(Buffer.concat(await Array.fromAsync(archive.read(OWNER, name, signal)))));
    strictEqual((await archive.list("u", signal))[0]?.name, name);
    strictEqual((Deno.statSync(`${archive.folder}/u/${name}`).mode ?? 0) & 0o77, 0);
  }
});

Deno.test("an incomplete snapshot leaves no file, and leftovers of a crash are removed", async () => {
  using archive = openFolder();
  Deno.mkdirSync(`${archive.folder}/u`);
  Deno.writeTextFileSync(`${archive.folder}/u/a.unfinished`, "");
  Deno.writeTextFileSync(`${archive.folder}/u/notes`, "");
  const cases = [
    [new Uint8Array(), /truncated/],
    [fakeSnapshot(4096).subarray(0, -32), /truncated/],
    [fakeSnapshot(4096).fill(0, 100, 200), /checksum/],
    [fakeSnapshot(4096, 2n), /missing database pages/],
  ] as const;
  for (const [bytes, why] of cases) {
    await rejects(archive.save(OWNER, backupOf(bytes), signal), why);
  }
  deepStrictEqual([...Deno.readDirSync(`${archive.folder}/u`)].map(({ name }) => name), ["notes"]);
  deepStrictEqual(await archive.list("u", signal), []);
});

Deno.test("any modification of a backup file is detected", async () => {
  using archive = openFolder();
  const { name } = await archive.save(OWNER, backupOf(fakeSnapshot(200 * 1024)), signal);
  const file = Buffer.from(Deno.readFileSync(`${archive.folder}/u/${name}`));
  const frame = (number: number): number => 16 + file.readUInt32BE(12) + number * 65_552;
  const flipped = (at: number) => file.map((byte, index) => index === at ? byte ^ 1 : byte);
  const why = (bytes: Uint8Array, as = name, owner = OWNER) => {
    Deno.writeFileSync(`${archive.folder}/u/${as}`, bytes);
    return archive.verify(owner, as, signal).then(() => "whole", formatError);
  };
  const damaged = [
    ...[12, 16, file.indexOf("1.34.1"), frame(1), file.length - 1].map(flipped),
    ...[13, frame(0), frame(3), file.length - 1].map((end) => file.subarray(0, end)),
    Buffer.concat([file.subarray(0, frame(1)), file.subarray(frame(2))]),
    Buffer.concat([file, Uint8Array.of(0)]),
  ];
  for (const bytes of damaged) match(await why(bytes), /damaged or truncated/);
  match(await why(flipped(0)), /not an etcd backup/);
  match(await why(flipped(11)), /has format 0/);
  match(await why(file, nameOfBackup(1e12)), /renamed copy/);
  match(await why(file, name, { uuid: "u", key: new Uint8Array(32) }), /cannot decrypt/);
  strictEqual(await why(file), "whole");
  await rejects(archive.verify(OWNER, `../u/${name}`, signal), /not a valid backup name/);
});

Deno.test("frames are bound to their place, also across batches", async () => {
  using archive = openFolder();
  const { name } = await archive.save(OWNER, backupOf(fakeSnapshot(1 << 20)), signal);
  const path = `${archive.folder}/u/${name}`;
  const file = Buffer.from(Deno.readFileSync(path));
  const at = (frame: number): number => 16 + file.readUInt32BE(12) + frame * 65_552;
  const copied = (from: number, to: number): Buffer => {
    const bytes = Buffer.from(file);
    file.copy(bytes, at(to), at(from), at(from + 1));
    return bytes;
  };
  const cases = [
    [copied(1, 9), 9],
    [copied(2, 3), 3],
    [file.subarray(0, at(8)), 8],
    [Buffer.from(file).fill(0, at(10), at(14)), 10],
  ] as const;
  for (const [bytes, frame] of cases) {
    Deno.writeFileSync(path, bytes);
    const why = await archive.verify(OWNER, name, signal).then(() => "whole", formatError);
    match(why, new RegExp(`truncated in frame ${frame}$`));
  }
});

Deno.test("concurrent backups are all kept, and share the bandwidth limit", async () => {
  const pauses: number[] = [];
  const clock = { nowMs: () => 1e12, sleep: (ms: number) => Promise.resolve(void pauses.push(ms)) };
  using archive = openFolder({ clock, bytesPerSecond: 1 });
  await Promise.all([1, 2, 3].map(() => archive.save(OWNER, backupOf(fakeSnapshot(512)), signal)));
  strictEqual((await archive.list("u", signal)).length, 3);
  deepStrictEqual(pauses.map((ms) => Math.round(ms / 544_000)), [1, 2, 3]);
});

Deno.test("only a configured recovery key decrypts a backup", async () => {
  const [own, other] = [await generateIdentity(), await generateIdentity()];
  using archive = openFolder({ recoveryKeys: [await identityToRecipient(own)] });
  const bytes = fakeSnapshot(4096);
  const path = `${archive.folder}/u/${(await archive.save(OWNER, backupOf(bytes), signal)).name}`;
  ok(!Deno.readTextFileSync(path).includes("at-rest"));
  await rejects(unpackBackup(path, [other], undefined), /None of these recovery keys/);
  await unpackBackup(path, [other, own], `${archive.folder}/out`);
  ok(bytes.equals(Deno.readFileSync(`${archive.folder}/out/etcd.snapshot`)));
});

/** A backup file of format 1. Every release must be able to read it. */
const FORMAT_1 = `
QkFUVVRBLUVUQ0QBAAAA4XsiY2x1c3RlciI6Im9uZSIsInV1aWQiOiJ1IiwiY3JlYXRlZE1zIjoxMDAwMDAwMDAwMDAwLCJ2
ZXJzaW9ucyI6eyJ0YWxvcyI6IjEuMTIuMTEiLCJrdWJlcm5ldGVzIjoiMS4zNC4xIiwiZXRjZCI6IjMuNi40In0sInNsb3Rz
Ijp7ImNsdXN0ZXIiOiJjb05ZM0lZQlpmSi80aUxqbFhBMXYvK3RNMGVmb0d1dktaRzIrVTB0b1BuZlNncG9yT2dJUDRicTF1
YVUvbHhpQWUvN1VGQ2VYR3dzRm5OdyJ9fTUmULOVbxrD5hvehpwTU1vVThJT0w+4GX8UjzRf9ii4Z23nMzNokxtMLwkaBcMw
3h0DQGDr37qDvsfD6YudZ76CQzG50xvFwPMaz8DsUMzs2eLEPefd6EYsC1jqB7Ud/mURxRZDgXFhEly36ZmTGPFb86YF8hdM
hVkDxxLUuWGo3B4rM+jDc+2RwOR+kXBfLaYND9V0YRBtbwmpejESx02F8Axfmu/kQ/avsNUp89v4oKv60GGNShrhrCaJARC4
5uZcoPOay9ZvwXTFMsUXYCVWKRLMzs+tA42wkZRtyo0eo6ed39bnEywyfaDlnZbpebdP3UrS+h6h7uW0Hagay6SqNjmtLDTr
pItsCELroRN0+y0qsUBLNbte7ZW7oyb45eMmHZqwK+sjhbdfDLZkKCg6fwcgSRFIBwUmkOc+SXAhd8qGZWOWdbdxxrPSXo2X
97FiC1cfajf0Hf+b9DsftnkKcQ6l/YYqsNqC47sAlRN1cX2DvlmObW13Vw8cEi8R5m6s0MDVsIrgcmneDQdcTAeKeScZq4ts
U7n1+UH+/EcPB+oblgdIT098B9FQ0RtvWOnnLS7RtqfOK/F/hNKjjzGdsyaOPkeN5vD+6FD21LUvQUrpr4WsNpr+EeH+BfBM
QOzaBGu3GLk1Dx1GMACvoYsDKoZvJlliLmhU5dyYX/WCozNCtCapPVX5QP4wqn5awwzEpZrP2TxbYYMrIxEzOpvLy0UrACON
GX92H9Sd7sbT8MmN8fOxy/sGu15S2vgILMdp5EZFJP1lKbfpTyoWeK0Uq4CCYlLnCLpMOA==`;

Deno.test("a stored file of format 1 opens", async () => {
  using archive = openFolder();
  Deno.mkdirSync(`${archive.folder}/u`);
  Deno.writeFileSync(`${archive.folder}/u/${nameOfBackup(1e12)}`, Uint8Array.fromBase64(FORMAT_1));
  strictEqual((await archive.verify(OWNER, nameOfBackup(1e12), signal)).cluster, "one");
});

Deno.test("the mark of a safety copy is stored before it, and passes to no other backup", async () => {
  using archive = openFolder();
  const save = (isSafetyCopy: boolean, bytes: Uint8Array = fakeSnapshot(512)) =>
    archive.save(OWNER, { ...backupOf(bytes, 512), isSafetyCopy }, signal);
  const countFiles = (): number => [...Deno.readDirSync(`${archive.folder}/u`)].length;
  await rejects(save(true, new Uint8Array()));
  strictEqual(countFiles(), 1);
  await save(false);
  const { name } = await save(true);
  const listed = await archive.list("u", signal);
  deepStrictEqual(listed.map(({ isSafetyCopy }) => isSafetyCopy), [true, undefined]);
  await archive.remove("u", name, signal);
  await save(false);
  strictEqual(countFiles(), 2);
});
