// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok } from "node:assert/strict";
import { zstdCompressSync } from "node:zlib";
import type { RunningImage } from "../../config/image/running_image.ts";
import { findImageRisks, type ImageChange } from "./image.ts";

const URL = "grpc://batuta.example:8090";
const JOIN = `siderolink.api=${URL}`;
const OLD_JOIN = "siderolink.api=grpc://old.example:8090";
const STATIC = "ip=192.0.2.7::192.0.2.1:255.255.255.0::eth0";
const NTP = "ip=:::::::::192.0.2.1";
const [VLAN_7, VLAN_8] = ["vlan=eth0.7:eth0", "vlan=eth0.8:eth0"];
const PROXY = "talos.environment=https_proxy=http://user:password@proxy:3128";
const SEALED = { isSealed: () => true };
const OWN_BUILD = { schematic: "", text: "" };

function textOf(args: string[], extensions: string[] = [], more = {}): string {
  const systemExtensions = { officialExtensions: extensions };
  return JSON.stringify({ customization: { extraKernelArgs: args, systemExtensions }, ...more });
}

function next(...parts: Parameters<typeof textOf>): Partial<ImageChange> {
  return { schematic: { text: textOf(...parts) } };
}

function inline(kind: string): string {
  const config = `apiVersion: v1alpha1\nkind: ${kind}\nname: a\n`;
  return `talos.config.inline=${zstdCompressSync(config).toString("base64")}`;
}

type Case = [Partial<RunningImage>, Partial<ImageChange>, string];

function risksOf(running: Case[0], change: Case[1]) {
  return findImageRisks({
    running: {
      talos: "1.12.11",
      isInstalled: true,
      platform: "metal",
      arch: "amd64",
      schematic: "a",
      text: textOf([JOIN]),
      factory: "factory.example",
      extensions: [],
      cmdline: [`${JOIN}?jointoken=secret`],
      isSigned: false,
      bootsUki: true,
      ...running,
    },
    version: "1.13.9",
    factory: "factory.example",
    isMoved: false,
    schematic: { text: textOf([JOIN]) },
    isExtensionChoice: false,
    formerInstaller: undefined,
    hasOwnImage: false,
    takesArgs: true,
    installArgs: [],
    updatesJoinUrl: false,
    isSealed: () => false,
    bypassesProxy: false,
    assumesJoinUrl: false,
    servedUrls: [URL],
    ...change,
  });
}

function check(cases: Case[]): void {
  for (const [running, change, expected] of cases) {
    const found = risksOf(running, change).map(({ reason, isCertain }) =>
      `${reason.code}${isCertain ? " refused" : ""}`
    );
    deepStrictEqual(found.join(), expected, JSON.stringify([running, change]));
  }
}

Deno.test("an image must keep the extensions that no user has removed, and the overlay", () => {
  const zfs = { text: textOf([JOIN], ["siderolabs/zfs", "siderolabs/i915-ucode"]) };
  const overlay = { overlay: { name: "rpi_generic" } };
  const board = { text: textOf([JOIN], [], overlay) };
  const imager = { ...OWN_BUILD, extensions: ["zfs", "bnx2-bnx2x"] };
  check([
    [{}, {}, ""],
    [zfs, {}, "ImageLosesExtensions"],
    [zfs, { isExtensionChoice: true }, ""],
    [zfs, next([JOIN], ["alt-orchestra/zfs", "siderolabs/i915"]), ""],
    [imager, next([JOIN], ["siderolabs/zfs"]), "ImageLosesExtensions"],
    [imager, next([JOIN], ["siderolabs/zfs", "siderolabs/bnx2-bnx2x"]), ""],
    [imager, { factory: undefined }, ""],
    [board, { isExtensionChoice: true }, "ImageLosesOverlay"],
    [board, next([JOIN], [], overlay), ""],
  ]);
  match(risksOf(imager, next([JOIN], ["zfs"]))[0]?.reason.message ?? "", /lack bnx2-bnx2x,/);
});

Deno.test("a custom installer is not replaced without consent, and a stock one is", () => {
  const from = (formerInstaller: string) => ({ formerInstaller });
  const custom = from("registry.example:5000/boards/rpi5-installer:v1.12.11");
  const arm = { ...OWN_BUILD, arch: "arm64" };
  check([
    [OWN_BUILD, custom, "CustomInstallerReplaced"],
    [{}, custom, ""],
    [OWN_BUILD, { ...custom, factory: undefined }, ""],
    [arm, from("ghcr.io/siderolabs/installer:v1.12.11"), ""],
    [arm, from("mirror.example/ghcr.io/siderolabs/installer@sha256:0"), ""],
    [OWN_BUILD, from(`factory.example/metal-installer/${"a".repeat(64)}:v1.12.11`), ""],
    [OWN_BUILD, {}, ""],
    [arm, {}, "CustomInstallerReplaced"],
    [{ ...OWN_BUILD, talos: "1.12.11-3-gabcdef-dirty" }, {}, "CustomInstallerReplaced"],
    [{ ...OWN_BUILD, talos: "1.14.0-rc.1" }, {}, ""],
    [{}, { hasOwnImage: true }, "CustomInstallerReplaced"],
    [{ isInstalled: false }, { hasOwnImage: true }, ""],
  ]);
  match(risksOf(OWN_BUILD, custom)[0]?.reason.message ?? "", /:5000\/boards\/rpi5-installer, /);
});

Deno.test("a signed image must come from the factory that signed the running one", () => {
  const [signed, changed] = [{ isSigned: true }, "SecureBootSignerChanged"];
  check([
    [signed, {}, ""],
    [signed, { isMoved: true }, ""],
    [signed, { factory: "other.example" }, changed],
    [{}, { factory: "other.example" }, ""],
    [{ ...signed, ...OWN_BUILD }, {}, changed],
    [{ ...signed, ...OWN_BUILD, isInstalled: false }, {}, changed],
    [{ ...signed, ...OWN_BUILD }, { factory: undefined }, ""],
    [{ ...signed, factory: "" }, {}, ""],
    [{ ...signed, factory: "" }, { isMoved: true }, changed],
  ]);
});

Deno.test("an image must keep the arguments that reach the server", () => {
  const [lost, refused] = ["ImageLosesArguments", "ImageLosesArguments refused"];
  const booted = (...args: string[]) => ({ cmdline: [JOIN, ...args] });
  const fresh = (...args: string[]) => ({ ...booted(...args), isInstalled: false });
  const unread = { schematic: { error: "it is away" } };
  const prebuilt = { ...SEALED, factory: undefined };
  check([
    [booted(STATIC), {}, lost],
    [booted(STATIC), SEALED, refused],
    [booted(STATIC), next([JOIN, STATIC]), ""],
    [booted(STATIC), next([JOIN, "ip=dhcp"]), ""],
    [booted(STATIC, NTP), next([JOIN, NTP]), lost],
    [booted("ip=dhcp", NTP), SEALED, ""],
    [booted(VLAN_7, VLAN_8), next([JOIN, VLAN_7]), lost],
    [booted("bond=bond0:eth0,eth1"), {}, lost],
    [fresh(PROXY), SEALED, refused],
    [fresh(PROXY), { bypassesProxy: true }, ""],
    [booted("net.ifnames=0"), SEALED, lost],
    [booted("net.ifnames=0", STATIC), { ...SEALED, ...next([JOIN, STATIC]) }, refused],
    [{ ...booted("net.ifnames=0"), platform: "aws" }, {}, ""],
    [fresh(inline("TrustedRootsConfig")), {}, lost],
    [fresh(inline("TrustedRootsConfig")), next([JOIN, inline("TrustedRootsConfig")]), ""],
    [fresh(inline("SideroLinkConfig")), {}, ""],
    [booted(STATIC), unread, ""],
    [booted(STATIC), { ...SEALED, ...unread }, refused],
    [fresh(STATIC), prebuilt, refused],
    [{ ...fresh(STATIC), text: textOf([STATIC]) }, prebuilt, ""],
    [{}, { ...SEALED, ...next([]) }, refused],
    [{}, { ...SEALED, ...next([]), assumesJoinUrl: true }, ""],
    [booted(STATIC, "net.ifnames=0"), { takesArgs: false, installArgs: [STATIC] }, ""],
    [booted(STATIC), { takesArgs: false, ...next([JOIN, STATIC]) }, lost],
  ]);
  doesNotMatch(JSON.stringify(risksOf(fresh(PROXY), SEALED)), /password/);
  // Users copy the argument from the message, and Talos ignores this one without its value.
  match(JSON.stringify(risksOf(booted("net.ifnames=0"), SEALED)), /argument net\.ifnames=0,/);
});

Deno.test("an image must have a join URL that the server serves, and that the machine gets", () => {
  const old = { cmdline: [OLD_JOIN] };
  const update = { takesArgs: false, updatesJoinUrl: true };
  check([
    [{}, next([OLD_JOIN]), "JoinUrlNotServed refused"],
    [{}, { ...next([OLD_JOIN]), servedUrls: [URL, "grpc://old.example:8090"] }, ""],
    [old, next([OLD_JOIN]), ""],
    [old, { ...SEALED, ...next([OLD_JOIN]) }, "JoinUrlNotServed"],
    [old, { updatesJoinUrl: true }, ""],
    [old, update, "ImageArgumentsIgnored refused"],
    [{}, update, ""],
  ]);
});

Deno.test("a requested overlay waits if it changes a board, or is for other hardware", () => {
  const overlay = { name: "rpi_generic", image: "siderolabs/sbc-raspberrypi" };
  const board = { text: textOf([JOIN], [], { overlay }) };
  const same = { ...next([JOIN], [], { overlay }), setsOverlay: true };
  const tuned = { ...same, ...next([JOIN], [], { overlay: { ...overlay, options: { a: "b" } } }) };
  check([
    [board, same, ""],
    [board, tuned, "OverlayChanged"],
    [{ ...board, isInstalled: false }, tuned, ""],
    [{ isInstalled: false }, same, "OverlayChanged"],
  ]);
});

Deno.test("a custom installer waits only where it replaces what a factory has built", () => {
  const own = { factory: undefined, installer: "r.example/pi:v{{.Version}}" };
  check([
    [OWN_BUILD, { ...own, formerInstaller: "r.example/pi:v1.12.11" }, ""],
    [{}, own, ""],
    [{ extensions: ["zfs"] }, own, "ImageLosesExtensions"],
    [{ isSigned: true }, own, "SecureBootSignerChanged"],
  ]);
});

Deno.test("a machine that the KMS unlocks gets no join URL that it cannot trust", () => {
  const url = "https://new.example:8090";
  const tls = { ...next([`siderolink.api=${url}`]), servedUrls: [URL, url] };
  check([
    [{}, { ...tls, ...SEALED, needsPlaintextJoin: true }, "JoinUrlNotServed refused"],
    [{}, { ...tls, ...SEALED }, ""],
    [{}, { ...tls, needsPlaintextJoin: true }, ""],
    [{}, { ...SEALED, needsPlaintextJoin: true }, ""],
  ]);
});

Deno.test("arguments that exceed the command line are refused, unless the machine has booted with them", () => {
  const [fits, long] = [1_600, 1_700].map((length) => `a=${"x".repeat(length)}`);
  ok(fits && long);
  const grub = { takesArgs: false, installArgs: [long] };
  check([
    [{}, next([fits, JOIN]), ""],
    [{}, next([long, JOIN]), "CommandLineTooLong refused"],
    [{ isInstalled: false }, next([long, JOIN]), "CommandLineTooLong refused"],
    [{}, grub, "CommandLineTooLong refused"],
    [{ cmdline: [long, `${JOIN}?jointoken=secret`] }, next([long, JOIN]), ""],
  ]);
});

Deno.test("an upgrade in maintenance mode is held if GRUB would lose the join CA", () => {
  check([
    [{ cmdline: [] }, { takesArgs: false, needsJoinCa: true }, "ImageLosesArguments"],
    [{ cmdline: [] }, { takesArgs: false }, ""],
    [{ cmdline: [] }, { needsJoinCa: true }, ""],
  ]);
});
