// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses the workload proxy annotations of a Service into the ports to expose. @module */

import { createHash } from "node:crypto";
import { gunzipSync } from "node:zlib";
import { isDnsLabel } from "../../../lib/lang/dns_label.ts";
import type { ServiceSummary } from "../../../adapters/kubernetes/observed.ts";

/** One port of a Service that is to be exposed. */
export interface RequestedPort {
  readonly id: string;
  /** The host port; 0 if the annotation is invalid. */
  readonly port: number;
  readonly label: string;
  readonly iconBase64: string;
  readonly alias: string;
  readonly hasExplicitAlias: boolean;
  readonly error: string;
}

/** The ports of etcd, the API server, KubePrism, the kubelet and Talos must never be exposed. */
const RESERVED_PORTS = [2379, 2380, 6443, 7445, 10250, 50000, 50001];
const MAX_PORTS = 16;
const MAX_ICON_BYTES = 32 * 1024;

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 80));
}

function readPort(entry: string, ports: readonly string[]): number | string {
  const [, digits, inner] = /^(\d{1,5})(?:\s*:\s*(\S+))?$/.exec(entry) ?? [];
  const port = Number(digits ?? 0);
  if (port < 1 || port > 65_535) {
    return `${quoted(entry)} is not HOST_PORT or HOST_PORT:SERVICE_PORT`;
  }
  if (RESERVED_PORTS.includes(port)) return `the port ${port} belongs to Talos or Kubernetes`;
  const isThere = inner === undefined ? ports.length > 0 : ports.includes(inner);
  return isThere ? port : `the Service has no TCP port for ${quoted(entry)}`;
}

/** Decodes the icon annotation. An invalid icon is ignored, and the Service is still exposed. */
function readIcon(text = ""): string {
  try {
    const bytes = Uint8Array.fromBase64(text);
    const svg = bytes[0] === 0x1f ? gunzipSync(bytes, { maxOutputLength: MAX_ICON_BYTES }) : bytes;
    return new TextDecoder().decode(svg).includes("<svg") ? svg.toBase64() : "";
  } catch {
    return "";
  }
}

/** One entry for each valid port, and one more that carries the errors of the invalid ones. */
export function parseRequestedPorts(
  cluster: string,
  { namespace, name, annotations, ports }: ServiceSummary,
): RequestedPort[] {
  const base = `${cluster}/${name}.${namespace}`;
  const entries = (annotations.port ?? "").split(",").map((entry) => entry.trim()).filter((entry) =>
    entry
  );
  const read = entries.slice(0, MAX_PORTS).map((entry) => readPort(entry, ports));
  if (entries.length === 0 || entries.length > MAX_PORTS) {
    read.push(`the annotation must name 1 to ${MAX_PORTS} ports`);
  }
  const numbers = [...new Set(read.filter((each) => typeof each === "number"))].sort((a, b) =>
    a - b
  );
  const text = (key: string) => annotations[key]?.trim() || undefined;
  const requested = numbers.map((port, index): RequestedPort => {
    const id = index === 0 ? base : `${base}/${port}`;
    const shared = text("prefix");
    const prefix = (text(`prefix-${port}`) ?? (shared && index > 0 ? `${shared}-${port}` : shared))
      ?.toLowerCase();
    const alias = prefix ??
      `${name.slice(0, 40)}-${createHash("sha256").update(id).digest("hex").slice(0, 8)}`;
    return {
      id,
      port,
      alias,
      hasExplicitAlias: prefix !== undefined,
      label: (text(`label-${port}`) ?? text("label") ?? `${name}.${namespace}`).replace(
        /\p{C}/gu,
        " ",
      ).slice(0, 128),
      iconBase64: readIcon(text(`icon-${port}`) ?? text("icon")),
      error: isDnsLabel(alias)
        ? ""
        : `the prefix ${quoted(alias)} must be up to 63 letters, digits and inner hyphens`,
    };
  });
  const error = read.filter((each) => typeof each === "string").join("; ");
  if (error === "") return requested;
  const id = requested.length === 0 ? base : `${base}/invalid`;
  return [...requested, {
    id,
    port: 0,
    alias: "",
    hasExplicitAlias: false,
    label: `${name}.${namespace}`,
    iconBase64: "",
    error,
  }];
}
