// SPDX-License-Identifier: AGPL-3.0-or-later

/** The settings that choose a machine's Talos image. @module */

import type { Setting } from "./setting_declaration.ts";
import { oneOf, unlessEmpty } from "./setting_syntax.ts";
import { ANNOTATION_JOIN_TRANSPORT } from "../labels.ts";
import { JOIN_TRANSPORTS } from "../link/join_transport.ts";

const INSTALLER =
  /^[a-zA-Z\d][\w.-]*(?::\d+)?(?:\/[a-z\d][a-z\d_.-]*)+(?::[\w.-]*\{\{\.Version\}\}[\w.-]*)?$/;

/** A part of `SETTINGS`. */
export const IMAGE_SETTINGS = {
  schematic: {
    key: "batuta.altlinux.org/schematic",
    label: "Base schematic",
    group: "Images",
    flag: "--schematic <id>",
    isOptional: true,
    description: "the ID of the base schematic.",
    isPerMachine: true,
    syntax: [
      "the ID of a schematic, 64 lower-case hexadecimal digits",
      (text) => /^[0-9a-f]{64}$/.test(text),
    ],
  },
  kernelArgs: {
    key: "batuta.altlinux.org/kernel-args",
    label: "Kernel arguments",
    group: "Images",
    flag: "--kernel-args <arguments>",
    isOptional: true,
    description:
      "the extra kernel arguments of machines without KernelArgs. Empty keeps their own.",
    isPerMachine: true,
    syntax: [
      "at most 1,024 printable ASCII characters, with all quotes closed",
      (text) => /^[\s!-~]{0,1024}$/.test(text) && text.split('"').length % 2 === 1,
    ],
    read: unlessEmpty,
  },
  overlay: {
    key: "batuta.altlinux.org/overlay",
    label: "Board overlay",
    group: "Images",
    flag: "--overlay <yaml>",
    isOptional: true,
    isMultiline: true,
    description:
      "YAML with the `name`, `image` and `options` of a board's overlay. Absent fields " +
      "keep the machine's own.",
    isPerMachine: true,
    read: unlessEmpty,
  },
  installerImage: {
    key: "batuta.altlinux.org/installer-image",
    label: "Custom installer",
    group: "Images",
    flag: "--installer-image <image>",
    isOptional: true,
    description: "a custom installer for installations and upgrades: a repository, or an image " +
      "with `{{.Version}}` in its tag. Empty selects the cluster's image factory.",
    isPerMachine: true,
    syntax: [
      "a repository such as registry.example.org/installer, or an image with {{.Version}} in its tag",
      (text) => text === "" || text.length <= 400 && INSTALLER.test(text),
    ],
    read: (text) => !text ? undefined : text.includes("{{") ? text : `${text}:v{{.Version}}`,
  },
  joinTransport: {
    key: ANNOTATION_JOIN_TRANSPORT,
    label: "Join transport",
    group: "Images",
    flag: "--join-transport <transport>",
    description: "`plaintext` puts the join URL into its images without TLS, so that the KMS can " +
      "unlock disks without a public certificate; node tokens then travel unencrypted.",
    ...oneOf(...JOIN_TRANSPORTS),
  },
  imageJoinUrl: {
    key: "batuta.altlinux.org/image-join-url",
    label: "Image join URL",
    group: "Images",
    description: "a new value rebuilds the installed images with the server's join URL.",
    isPerMachine: true,
  },
} as const satisfies Record<string, Setting>;
