// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the commented configuration of a new server. @module */

import { isIP } from "node:net";
import { join } from "node:path";
import { classifyHost } from "../../lang/config/address.ts";
import { DISTRIBUTIONS } from "../../lang/distribution.ts";
import { formatHostPort } from "../../lang/host_port.ts";
import type { Layout } from "./layout.ts";
import type { Settings } from "./settings.ts";

/** The ports of a new server. */
export const PORTS = { api: 8443, kubernetes: 8095, join: 8090, wireguard: 50180, acme: 80 };

/** A YAML scalar, quoted only if necessary. */
function scalar(text: string): string {
  return /^(?:\/|[a-z][\w.-]*[:@])[\w./:@-]*\w$/.test(text) ? text : JSON.stringify(text);
}

function acmeText({ acme }: Settings): string {
  if (acme === undefined) {
    return `# The server's own CA issues the TLS certificate. To use your own certificate, set api.tls.
# To use Let's Encrypt, which must reach this host on port ${PORTS.acme}:
# acme:
#   enabled: true`;
  }
  return [
    `# The TLS certificate is ordered and renewed with ACME. The CA connects to port ${PORTS.acme}.`,
    "acme:",
    "  enabled: true",
    ...acme.email === "" ? [] : [`  email: ${scalar(acme.email)}`],
    ...acme.directory === undefined ? [] : [`  directoryUrl: ${scalar(acme.directory)}`],
  ].join("\n");
}

function imagesText({ distribution, factory }: Settings): string {
  const hasAddress = isIP(URL.parse(factory)?.hostname.replace(/^\[|\]$/g, "") ?? "") !== 0;
  const ownFactory = factory === DISTRIBUTIONS[distribution].factory
    ? ""
    : `\n  baseUrl: ${scalar(factory)}${hasAddress ? `\n  pxeBaseUrl: ${scalar(factory)}` : ""}`;
  const common = `# Machines run ${
    DISTRIBUTIONS[distribution].name
  }. This selects the image factory, the image names,
# the Kubernetes registry and the discovery service of new clusters.
distribution: ${distribution}

# The image factory builds boot images and installers. It learns the join token of each image.
imageFactory:${ownFactory}
  # The factory's releases are offered, each with the compatible versions of this list.`;
  if (distribution === "talos") {
    return `${common}
  kubernetesVersions: ["1.34.1", "1.35.0", "1.36.3"]`;
  }
  return `${common}
  kubernetesVersions: ["1.34.1"]

# Releases that are offered even before the factory has answered, with the Talos version inside.
talosVersions:
  - version: "11.0"
    talos: "1.12.10"
    kubernetes: ["1.34.1"]`;
}

/** Renders `batuta.yaml`. */
export function renderConfig(
  settings: Settings,
  layout: Layout,
  recoveryKeys: readonly string[],
): string {
  const at = (port: number): string => formatHostPort({ host: settings.domain, port });
  const inData = (name: string): string => scalar(join(layout.data, name));
  const isLocal = classifyHost(settings.domain) === "loopback";
  const bind = (port: number): string => {
    const all = isIP(settings.domain) === 6 ? "::" : "0.0.0.0";
    const local = isIP(settings.domain) === 0 ? "127.0.0.1" : settings.domain;
    return scalar(formatHostPort({ host: isLocal ? local : all, port }));
  };
  return `# The configuration of the Batuta server. The manual's configuration reference lists all keys.
# After a change, run "batuta serve --config FILE --check-config" and restart the server.

# Machines join here. The address becomes part of their images, so it is hard to change later.
machineApiAdvertisedUrl: ${scalar(`${settings.acme ? "https" : "grpc"}://${at(PORTS.join)}`)}
siderolink:
  bindAddress: ${bind(PORTS.join)}${isLocal ? "\n  allowLocalAdvertised: true" : ""}
wireguard:
  advertisedEndpoint: ${scalar(at(PORTS.wireguard))}

# Users and programs connect here, with TLS and an account. kubectl uses port ${PORTS.kubernetes}.
api:
  bindAddress: ${bind(PORTS.api)}
  advertisedUrl: ${scalar(`https://${at(PORTS.api)}`)}
auth:
  enabled: true

${acmeText(settings)}

state:
  kind: sqlite
  sqlite:
    path: ${inData("state.sqlite")}
  # Keep a copy of this key on another host. The state and its backups are unreadable without it.
  key:
    ${layout.isSystem ? "credential: state-key" : `file: ${scalar(layout.stateKey)}`}

# Events and kernel logs of machines.
machineStore:
  path: ${inData("machines.sqlite")}

${imagesText(settings)}

# A change that may strand a machine or destroy data waits until someone acknowledges the risk.
risks:
  requireAcknowledgement: true
  # A cluster can be deleted only after "batuta ctl cluster unprotect".
  deletionProtection: true
  # One machine is rebooted to test a change that shows only at the next boot.
  canaryReboots: true
  # One machine of a cluster is down at a time, and every reboot is preceded by a drain.
  strictDisruptions: true
  # Newer versions in a git source reach one cluster first, then the others in waves.
  stagedGitUpgrades: true

# Backups of the clusters' etcd. Copy the folder to another host regularly.
etcdBackup:
  folder: ${scalar(layout.backups)}
  # The private half of a recovery key opens these backups without the server.
  recoveryKeys:
${recoveryKeys.map((key) => `    - ${key}`).join("\n")}
`;
}
