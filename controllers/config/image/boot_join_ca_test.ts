// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { makeJoinConfig } from "../../../talos/config/join_config.ts";
import { joinCaArguments, lacksJoinCa } from "./boot_join_ca.ts";
import { EARLY, inlineArgument, inlineConfigOf } from "./join_ca_arguments.ts";
import type { RunningImage } from "./running_image.ts";
import { API, CA, CA_ARG, CA_CONFIG, grubImage, JOIN_ARG, JOIN_URL } from "./testing.ts";

const HOSTNAME = "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: a\n";
const DOWNLOAD = "talos.config=http://192.0.2.1/config";
const embedding = (config: string): Partial<RunningImage> => ({
  talos: "1.12.11",
  text: JSON.stringify({ customization: { embeddedMachineConfiguration: config } }),
});

Deno.test("a machine lacks the CA only if its own URL needs it, and no source has it", () => {
  const cases: [string, string[], boolean, Partial<RunningImage>?][] = [
    ["only the URL", [JOIN_ARG, "talos.config=none"], true],
    ["a former URL", ["siderolink.api=https://old.example:8090"], true],
    ["another inline configuration", [JOIN_ARG, inlineArgument(HOSTNAME)], true],
    ["a cut argument", [JOIN_ARG, CA_ARG.slice(0, 60)], true],
    ["a replaced CA", [JOIN_ARG, inlineArgument(HOSTNAME)], true, embedding(CA_CONFIG)],
    ["an argument of a later Talos", [JOIN_ARG, inlineArgument(CA_CONFIG, EARLY)], true, {
      talos: "1.10.9",
    }],
    ["another embedded configuration", [JOIN_ARG], true, embedding(HOSTNAME)],
    ["the server's boot media", [JOIN_ARG, CA_ARG], false],
    ["an early CA", [JOIN_ARG, inlineArgument(CA_CONFIG, EARLY)], false],
    ["an embedded CA", [JOIN_ARG], false, embedding(CA_CONFIG)],
    ["an unreported schematic", [JOIN_ARG], false, { talos: "1.12.11", schematic: "a" }],
    ["a network boot", [JOIN_ARG, DOWNLOAD], false],
    ["user data", ["talos.platform=nocloud"], false, { platform: "nocloud" }],
    ["plain text", ["siderolink.api=grpc://batuta.example:8091"], false],
    ["another server", ["siderolink.api=https://other.example:8090"], false],
    ["a redacted argument", [JOIN_ARG, "talos.config.inline=REDACTED"], false],
    ["an unknown command line", [], false],
  ];
  for (const [name, cmdline, expected, more] of cases) {
    strictEqual(lacksJoinCa(grubImage({ cmdline, ...more }), API), expected, name);
  }
  const publicCertificate = { ...API, joinCa: "" };
  strictEqual(lacksJoinCa(grubImage({ cmdline: [JOIN_ARG] }), publicCertificate), false);
});

Deno.test("GRUB gets the inline configuration that the machine booted with, and hides no other", () => {
  const configsFor = (image: Partial<RunningImage>): string[] =>
    joinCaArguments(grubImage(image), API, "").map(inlineConfigOf);
  const own = `${HOSTNAME}---\n${CA_CONFIG}`;
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG, inlineArgument(own)] }), [own]);
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG, inlineArgument(HOSTNAME)] }), [own]);
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG] }), [CA_CONFIG]);
  const text = JSON.stringify({
    customization: { extraKernelArgs: [JOIN_ARG, inlineArgument(own)] },
  });
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG], text }), [own]);
  deepStrictEqual(configsFor({ cmdline: [], text }), [own]);
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG, CA_ARG], bootsUki: true }), []);
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG, DOWNLOAD] }), []);
  deepStrictEqual(configsFor({ cmdline: [JOIN_ARG], ...embedding(CA_CONFIG) }), []);
  deepStrictEqual(configsFor({ cmdline: ["talos.platform=nocloud"] }), []);
  deepStrictEqual(configsFor({ cmdline: ["siderolink.api=grpc://batuta.example:8091"] }), []);
});

Deno.test("boot media that report no arguments get the join URL too, without the token", () => {
  const join = { apiUrl: JOIN_URL, joinToken: "secret", eventSinkPort: 1, logServerPort: 2 };
  const media = grubImage({ talos: "1.9.6", isInstalled: false, cmdline: [] });
  const [arg = ""] = joinCaArguments(media, API, makeJoinConfig({ ...join, ca: CA }).config);
  match(inlineConfigOf(arg), /apiUrl: https:\/\/batuta\.example:8090[^]*name: batuta-join/);
  doesNotMatch(inlineConfigOf(arg), /secret/);
  deepStrictEqual(joinCaArguments(media, API, makeJoinConfig(join).config), []);
});
