// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks of the pod and service networks of a cluster.
 *
 * @module
 */

import { parsePrefix, subnetContains } from "../../../lib/lang/ip.ts";
import { addError, type Checks, pickNumber, pickTexts } from "./checks.ts";
import type { Fields } from "../schema/decode.ts";

/** The minimum number of host bits in a subnet. */
const MIN_HOST_BITS = 4;

/** The maximum number of host bits in a service subnet, because kube-apiserver keeps a bitmap. */
const MAX_SERVICE_BITS = 20;

/** The maximum difference between the per-node mask size and the pod subnet's prefix length. */
const MAX_NODE_BITS = 16;

/** The default prefix length of each node's pod CIDR, by IP family. */
const NODE_MASKS = { 4: 24, 6: 64 } as const;

interface Subnet {
  readonly text: string;
  readonly family: 4 | 6;
  readonly bits: number;
  readonly length: number;
  readonly isMasked: boolean;
}

/** Checks a KubeNetworkConfig document. */
export function checkSubnets(checks: Checks, value: Fields): void {
  const masks = { 4: maskOf(value, 4), 6: maskOf(value, 6) };
  if (masks[4] === undefined) {
    addError(checks, "nodeCIDRMaskSizeIPv4 must be between 1 and 32", "nodeCIDRMaskSizeIPv4");
  }
  if (masks[6] === undefined) {
    addError(checks, "nodeCIDRMaskSizeIPv6 must be between 1 and 128", "nodeCIDRMaskSizeIPv6");
  }
  const pods = pickTexts(value, "podSubnets");
  const services = pickTexts(value, "serviceSubnets");
  const podProblem = listProblem(pods, (subnet) => podSizeProblem(subnet, masks[subnet.family]));
  if (podProblem !== undefined) addError(checks, `pod subnets: ${podProblem}`, "podSubnets");
  const serviceProblem = listProblem(services, serviceSizeProblem);
  if (serviceProblem !== undefined) {
    addError(checks, `service subnets: ${serviceProblem}`, "serviceSubnets");
  }
  if (pods.length !== services.length) {
    const message = "the number of pod subnets must match the number of service subnets";
    addError(checks, message, "serviceSubnets");
  }
}

/** Checks the subnets that a user typed, with the default node masks, and that they are disjoint. */
export function findSubnetProblems(
  pods: readonly string[],
  services: readonly string[],
): { readonly pods: string | undefined; readonly services: string | undefined } {
  const check = (texts: readonly string[], sizeProblem: (subnet: Subnet) => string | undefined) => {
    const wrong = texts.find((text) => !parsePrefix(text));
    return wrong === undefined
      ? listProblem(texts, sizeProblem)
      : `"${wrong}" is not a CIDR such as 10.128.0.0/16`;
  };
  const problems = {
    pods: check(pods, (subnet) => podSizeProblem(subnet, NODE_MASKS[subnet.family])),
    services: check(services, serviceSizeProblem),
  };
  return problems.pods ?? problems.services
    ? problems
    : { ...problems, services: pairProblem(pods.map(parseSubnet), services.map(parseSubnet)) };
}

function pairProblem(pods: readonly Subnet[], services: readonly Subnet[]): string | undefined {
  const families = (subnets: readonly Subnet[]) =>
    subnets.map(({ family }) => family).sort().join();
  if (families(pods) !== families(services)) {
    return "the pod and service subnets must have the same IP families";
  }
  for (const pod of pods) {
    const overlapping = services.find(({ text }) =>
      subnetContains(text, pod.text) || subnetContains(pod.text, text)
    );
    if (overlapping) return `${overlapping.text} overlaps with the pod subnet ${pod.text}`;
  }
}

function maskOf(value: Fields, family: 4 | 6): number | undefined {
  const mask = pickNumber(value, `nodeCIDRMaskSizeIPv${family}`) || NODE_MASKS[family];
  return mask >= 1 && mask <= (family === 4 ? 32 : 128) ? mask : undefined;
}

function listProblem(
  texts: readonly string[],
  sizeProblem: (subnet: Subnet) => string | undefined,
): string | undefined {
  if (texts.length === 0) return "at least one subnet must be specified";
  if (texts.length > 2) return "at most two subnets can be specified for dual-stack clusters";
  const subnets = texts.map(parseSubnet);
  for (const subnet of subnets) {
    if (!subnet.isMasked) return `invalid subnet: ${subnet.text} is not a valid CIDR`;
    if (subnet.bits - subnet.length < MIN_HOST_BITS) {
      const larger = subnet.length - MIN_HOST_BITS;
      return `invalid subnet: /${subnet.length} is too small, it must be larger than /${larger}`;
    }
    const problem = sizeProblem(subnet);
    if (problem !== undefined) return problem;
  }
  return subnets.length === 2 && subnets[0]?.family === subnets[1]?.family
    ? "at most one IPv4 and one IPv6 subnet can be specified for dual-stack clusters"
    : undefined;
}

function podSizeProblem({ text, length }: Subnet, mask: number | undefined): string | undefined {
  if (mask === undefined) return undefined;
  if (length > mask) {
    return `invalid subnet: ${text} is smaller than the per-node pod CIDR mask size /${mask}`;
  }
  return mask - length > MAX_NODE_BITS
    ? `invalid subnet: ${text} is too large for the per-node pod CIDR mask size /${mask}, ` +
      `the difference must be at most ${MAX_NODE_BITS} bits`
    : undefined;
}

function serviceSizeProblem({ text, bits, length }: Subnet): string | undefined {
  return bits - length > MAX_SERVICE_BITS
    ? `invalid subnet: ${text} is too large, it must be at least /${bits - MAX_SERVICE_BITS} ` +
      `(at most ${MAX_SERVICE_BITS} host identifier bits)`
    : undefined;
}

/** Reads a canonical prefix, which the loader has checked. */
function parseSubnet(text: string): Subnet {
  const [ip, length = 0] = parsePrefix(text) ?? [];
  const bytes = ip?.toByteArray() ?? [];
  const isMasked = bytes.every((byte, at) => byte % 2 ** Math.max(0, 8 * at + 8 - length) === 0);
  return { text, family: bytes.length === 16 ? 6 : 4, bits: 8 * bytes.length, length, isMasked };
}
