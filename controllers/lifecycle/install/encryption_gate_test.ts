// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { type BootFacts, findBootProblem } from "./encryption_gate.ts";

const JOIN = "siderolink.api=grpc://192.0.2.1:8090";
const FRESH: BootFacts = {
  isInstalled: false,
  cmdline: JOIN,
  runningSchematic: "",
  hasOwnInstaller: true,
  assumeInstallerJoins: false,
  needsPlaintextJoin: false,
  isPlaintext: false,
  takesImageArguments: true,
};

Deno.test("findBootProblem() requires an installed image that brings up the tunnel", () => {
  const cases: [Partial<BootFacts>, RegExp][] = [
    [{}, /^$/],
    // The machine joined through user data, and the server builds its installer.
    [{ cmdline: "talos.platform=nocloud" }, /^$/],
    [{ hasOwnInstaller: false }, /kms.assumeInstallerJoins/],
    [{ hasOwnInstaller: false, assumeInstallerJoins: true }, /^$/],
    [{ isInstalled: true, hasOwnInstaller: false, runningSchematic: JOIN }, /^$/],
    [{ isInstalled: true }, /lacks the kernel argument/],
    [{ isInstalled: true, assumeInstallerJoins: true }, /^$/],
    [{ isInstalled: true, cmdline: "talos.platform=nocloud" }, /lacks the kernel argument/],
    [{ isInstalled: true, cmdline: "quiet", assumeInstallerJoins: true }, /lacks the kernel/],
    [{ isInstalled: true, cmdline: "", runningSchematic: JOIN }, /^$/],
  ];
  for (const [facts, expected] of cases) {
    match(findBootProblem({ ...FRESH, ...facts }) ?? "", expected, JSON.stringify(facts));
  }
});

Deno.test("findBootProblem() lets no locked machine depend on a private CA", () => {
  const tls = "siderolink.api=https://192.0.2.1:8090";
  const selected = { ...FRESH, needsPlaintextJoin: true, isPlaintext: true, cmdline: tls };
  const cases: [Partial<BootFacts>, RegExp][] = [
    [{}, /^$/],
    [{ isPlaintext: false }, /not from a public CA.*--join-transport/],
    [{ takesImageArguments: false }, /GRUB would keep/],
    [{ takesImageArguments: false, cmdline: JOIN }, /^$/],
    [{ isInstalled: true, runningSchematic: tls }, /still has a join URL with TLS/],
    [{ isInstalled: true, runningSchematic: JOIN }, /still has a join URL with TLS/],
    [{ isInstalled: true, runningSchematic: JOIN, cmdline: JOIN }, /^$/],
  ];
  for (const [facts, expected] of cases) {
    match(findBootProblem({ ...selected, ...facts }) ?? "", expected, JSON.stringify(facts));
  }
});
