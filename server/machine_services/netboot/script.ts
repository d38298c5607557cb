// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the iPXE scripts of a network boot. @module */

/** The path of the script for one machine. */
export const MACHINE_PATH = "/machine.ipxe";

/** The path of the site's partial configuration. */
export const SITE_PATH = "/site.yaml";

/** The seconds after which a machine asks again. */
const RETRY_SECONDS = 30;

function script(...lines: string[]): string {
  return ["#!ipxe", ...lines, ""].join("\n");
}

/** iPXE expands `${…}`, and ends a command at `;`, `&&` or `||`. */
function echo(text: string): string {
  return `echo Batuta: ${text.replace(/[^\w .,:/()-]/g, " ").slice(0, 400)}`;
}

function chain(origin: string): string {
  return `chain --replace ${origin}${MACHINE_PATH}?uuid=\${uuid}&arch=\${buildarch}`;
}

/** The script that DHCP names. It tells the server which machine is booting. */
export function entryScript(origin: string): string {
  return script(chain(origin));
}

/** Returns to the firmware. UEFI tries its next boot entry only after a failure. */
export function exitScript(message: string): string {
  return script(echo(message), "exit 1");
}

/** Shows why the machine cannot boot yet, and asks again. */
export function retryScript(origin: string, message: string): string {
  return script(echo(message), `sleep ${RETRY_SECONDS}`, chain(origin));
}

/** Boots Talos. An argument of the image is dropped if `own` has one with its name. */
export function bootScript(
  { kernel, initramfs, cmdline }: Readonly<Record<"kernel" | "initramfs" | "cmdline", string>>,
  own: readonly string[],
  extra: readonly string[],
): string {
  const nameOf = (arg: string): string | undefined => arg.split("=", 1)[0];
  const names = new Set(own.map(nameOf));
  const kept = cmdline.split(/\s+/).filter((arg) => arg !== "" && !names.has(nameOf(arg)));
  return script(
    // Under UEFI, older versions of iPXE pass the initramfs only if the command line names it.
    `kernel ${[kernel, "initrd=initramfs.xz", ...kept, ...own, ...extra].join(" ")}`,
    `initrd --name initramfs.xz ${initramfs}`,
    "boot",
  );
}
