// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { overlayOf, schematicParts } from "../../../talos/config/schematic_text.ts";
import type { ImageSettings } from "./image_settings.ts";
import { findSchematic, type SchematicQuestion } from "./schematic_change.ts";

const JOIN = "siderolink.api=grpc://batuta.example:8090";
const OVERLAY = { name: "rpi_generic", image: "siderolabs/sbc-raspberrypi" };
const BOARD = JSON.stringify({
  overlay: OVERLAY,
  customization: {
    extraKernelArgs: ["net.ifnames=0", "quiet"],
    systemExtensions: { officialExtensions: ["siderolabs/iscsi-tools"] },
  },
});
const DECLARED = {
  extensions: ["iscsi-tools"],
  args: ["net.ifnames=0", "quiet"],
  overlay: OVERLAY,
};

/** Asks for an adopted board. The ID of an uploaded schematic is its text. */
async function answerTo(
  requested: Partial<ImageSettings>,
  running: Partial<SchematicQuestion["running"]> = {},
  question: Partial<SchematicQuestion> = {},
) {
  let calls = 0;
  const called = <T>(value: T) => Promise.resolve(value).finally(() => calls++);
  const answer = await findSchematic({
    upload: (text) => called(new TextDecoder().decode(text)),
    read: () => called(BOARD),
    names: (kind) =>
      called(kind === "overlays" ? ["rpi_generic"] : ["siderolabs/iscsi-tools", "siderolabs/zfs"]),
  }, {
    version: "1.12.11",
    requested: { extensions: undefined, args: undefined, schematic: undefined, ...requested },
    known: undefined,
    original: running.id ?? "board",
    running: { id: "board", text: BOARD, hasVersion: true, isCurrent: true, ...running },
    ...{ joinArgs: [JOIN], isImported: true, takesArgs: true, isNamed: true },
    ...question,
  }, new AbortController().signal);
  return { text: "id" in answer ? answer.id : answer.error, calls };
}

Deno.test("declaring what a machine runs keeps its image, without asking the factory", async () => {
  deepStrictEqual(await answerTo(DECLARED), { text: "board", calls: 0 });
  const twice = BOARD.replace('"siderolabs/iscsi-tools"', "$&,$&");
  deepStrictEqual(await answerTo(DECLARED, { text: twice }), { text: "board", calls: 0 });
  const reported = { text: undefined, extensions: ["iscsi-tools"] };
  const extensions = ["siderolabs/iscsi-tools"];
  deepStrictEqual(await answerTo({ extensions }, reported), { text: "board", calls: 0 });
  deepStrictEqual(await answerTo({ extensions }, { ...reported, id: "" }), { text: "", calls: 0 });
});

Deno.test("the join arguments alone cause no reboot, unless a user asks for them", async () => {
  deepStrictEqual((await answerTo(DECLARED, {}, { original: "first" })).text, "board");
  match((await answerTo({ ...DECLARED, joinUrl: "new" })).text, /siderolink\.api/);
});

Deno.test("an image without TLS is replaced when its cluster no longer selects that", async () => {
  const running = { text: BOARD.replace('"quiet"', `$&,"${JOIN}"`) };
  const secure = JOIN.replace("grpc:", "https:");
  const { text } = await answerTo(DECLARED, running, { joinArgs: [secure] });
  deepStrictEqual(schematicParts(text).args, ["net.ifnames=0", "quiet", secure]);
  // A former join URL has another host or port.
  const joinArgs = [secure.replace("8090", "8091")];
  deepStrictEqual((await answerTo(DECLARED, running, { joinArgs })).text, "board");
});

Deno.test("the next upgrade has the declared settings and the join arguments", async () => {
  const behind = { hasVersion: false, isCurrent: false };
  const { text } = await answerTo(DECLARED, behind, { known: "board" });
  deepStrictEqual(schematicParts(text), {
    extensions: ["siderolabs/iscsi-tools"],
    args: ["net.ifnames=0", "quiet", JOIN],
    overlay: "rpi_generic",
  });
  const own = { ...behind, id: "", text: undefined, extensions: ["zfs"] };
  match((await answerTo({ extensions: ["zfs"] }, own, { known: "" })).text, /siderolabs\/zfs/);
});

Deno.test("options change the overlay that a machine has, and need one", async () => {
  const overlay = { options: { configTxtAppend: "dtoverlay=disable-wifi\n" } };
  const { text } = await answerTo({ overlay });
  deepStrictEqual(structuredClone(overlayOf(text)), { ...OVERLAY, ...overlay });
  ok(text.includes("iscsi-tools"));
  match((await answerTo({ overlay }, { text: "customization: {}" })).text, /has no overlay/);
  match((await answerTo({ overlay: { name: "a", image: "b" } })).text, /no overlay "a"/);
});

Deno.test("a custom installer takes no extensions", async () => {
  const own = (extensions: string[]) =>
    answerTo({ extensions }, { isCurrent: false }, { isNamed: false });
  match((await own(["zfs"])).text, /need an image factory/);
  deepStrictEqual(await own([]), { text: "board", calls: 0 });
});
