// SPDX-License-Identifier: AGPL-3.0-or-later

/** The URLs that the server still serves after a change of its address. @module */

import { list, type Report, requiredKey } from "../../lib/lang/config/schema.ts";
import { type MachineApiUrl, parseMachineApiUrl } from "../../lib/lang/config/values.ts";
import { parseBrowserOrigin } from "./browser_origin.ts";

/** The key `formerMachineApiUrls`. */
export const FORMER_MACHINE_API_URLS = list(requiredKey({
  syntax: "https://host:port, grpc://host:port",
  doc:
    "Earlier values of `machineApiAdvertisedUrl`. The server still listens on their ports, and " +
    "orders certificates for their names.",
  parse: parseMachineApiUrl,
}));

/** The key `api.formerUrls`. */
export const FORMER_API_URLS = list(requiredKey({
  syntax: "https://host:port",
  doc:
    "Earlier values of `advertisedUrl` and of `kubernetesProxy.advertisedUrl`. Their names stay " +
    "in the certificate, and browsers are redirected.",
  parse: parseBrowserOrigin,
}));

/** The former join URLs that need their own listener: one for each other port. */
export function formerJoinPorts(
  { formerMachineApiUrls, machineApiAdvertisedUrl, siderolink }: {
    readonly formerMachineApiUrls: readonly MachineApiUrl[];
    readonly machineApiAdvertisedUrl: MachineApiUrl;
    readonly siderolink: { readonly bindAddress: { readonly port: number } };
  },
): MachineApiUrl[] {
  const served = [machineApiAdvertisedUrl.port, siderolink.bindAddress.port];
  const others = formerMachineApiUrls.filter(({ port }) => !served.includes(port));
  return [...new Map(others.map((url) => [url.port, url])).values()];
}

type PartialUrl =
  | { readonly [Key in keyof MachineApiUrl]?: MachineApiUrl[Key] | undefined }
  | undefined;

/** One port serves one scheme. */
export function checkFormerUrls(document: {
  readonly machineApiAdvertisedUrl?: PartialUrl;
  readonly formerMachineApiUrls?: readonly PartialUrl[] | undefined;
}, report: Report): void {
  const { machineApiAdvertisedUrl: own, formerMachineApiUrls: former = [] } = document;
  const all = own?.isSchemeImplied ? former : [own, ...former];
  for (const [index, url] of former.entries()) {
    if (url?.scheme === undefined) continue;
    if (!all.some((other) => other?.port === url.port && other?.scheme !== url.scheme)) continue;
    report({
      path: `formerMachineApiUrls[${index}]`,
      value: url.scheme,
      rule: "must not share its port with a URL of another scheme: give the new URL another port",
    });
  }
}
