// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `imageFactory` section of the server configuration. @module */

import {
  key,
  list,
  optionalKey,
  type Parsed,
  requiredKey,
  section,
} from "../../lib/lang/config/schema.ts";
import {
  parseAnyText,
  parseOptionalSecret,
  parseOptionalWebUrl,
  parseVersion,
  parseWebUrl,
} from "../../lib/lang/config/values.ts";
import { parseInstallerTemplate } from "./installer_template.ts";
import { flag } from "./keys.ts";

function parseTemplateText(value: unknown): Parsed<string> {
  const parsed = parseInstallerTemplate(value);
  return "ok" in parsed ? { ok: String(value) } : parsed;
}

function parseFilePrefix(value: unknown): Parsed<string> {
  return typeof value === "string" && /^(?:[\w.-]|\{\{\.Version\}\})*$/.test(value)
    ? { ok: value }
    : { rule: 'must contain only letters, digits, ".", "-", "_" and {{.Version}}' };
}

/** Where installer images come from. */
export const IMAGE_FACTORY = section({
  baseUrl: optionalKey({
    syntax: "URL",
    doc: "Image factory for boot media and installers. Default: that of `distribution`, or " +
      "without it `https://factory.altlinux.space`.",
    parse: parseWebUrl,
  }),
  pxeBaseUrl: key({
    syntax: "URL",
    fallback: "",
    doc: "PXE URL of the factory. If empty: `baseUrl` with `pxe.` before the host.",
    parse: parseOptionalWebUrl,
  }),
  username: key({
    syntax: "text",
    fallback: "",
    doc: "User name for an image factory that requires HTTP basic authentication.",
    parse: parseAnyText,
  }),
  password: key({
    syntax: "text",
    fallback: "",
    secret: true,
    doc: "Password or access token for the image factory.",
    parse: parseOptionalSecret,
  }),
  sendCredentials: flag(
    false,
    "Gives `username` and `password` to the machines of new clusters, to pull the installer.",
  ),
  installerImage: optionalKey({
    syntax: "template",
    doc: "Template for the installer image, with the fields `{{.Host}}`, `{{.Platform}}`, " +
      "`{{.SecureBoot}}`, `{{.Schematic}}` and `{{.Version}}`. Default: that of `distribution`. " +
      "If empty, the upstream names are used.",
    parse: parseTemplateText,
  }),
  filePrefix: optionalKey({
    syntax: "text",
    doc: "Precedes file names such as `metal-amd64.iso`; may contain `{{.Version}}`. Default: " +
      "that of `distribution`.",
    parse: parseFilePrefix,
  }),
  kubernetesVersions: list(requiredKey({
    syntax: "version",
    doc: "If set, the factory's Talos releases are also offered, each with the compatible " +
      "Kubernetes versions from this list.",
    parse: parseVersion,
  })),
});
