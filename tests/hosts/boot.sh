#!/bin/sh
# SPDX-License-Identifier: AGPL-3.0-or-later
#
# boot.sh ROOT EMPTY_FOLDER EXECUTABLE PID_FILE: starts systemd on an in-memory copy of ROOT, and
# again after each reboot. Runs as PID 1 of new namespaces. Only the kernel settings of its own
# network namespace are writable, and only harmless devices exist.
set -eu
[ $$ = 1 ]

if [ "$1" != --init ]; then
  mount -t tmpfs tmpfs "$2"
  cd "$2"
  mkdir -m 755 upper scratch merged
  mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=scratch" overlay merged
  cd merged

  # There is no network: tests bring their own repositories.
  : >etc/apt/sources.list
  rm -rf var/lib/apt/lists/* var/cache/apt/*.bin
  # Only D-Bus and the services that a test asks for are started.
  rm -rf etc/systemd/system/*.wants usr/lib/systemd/system/sysinit.target.wants
  printf '[Unit]\nWants=dbus.service\n[Service]\nExecStart=/bin/touch /run/ready\n' \
    >etc/systemd/system/ready.service
  mkdir old
  while unshare --mount --pid --kill-child sh "$0" --init "$2" "$3" "$4"; do :; done
  exit 1
fi

# This /proc is still that of the machine.
read -r pid _ </proc/self/stat
echo "$pid" >"$4"
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom; do cp -a "/dev/$device" dev/; done
touch usr/local/bin/batuta
mount --bind -o ro "$3" usr/local/bin/batuta

pivot_root . old
umount -l old
exec env -i container=other setpriv \
  --bounding-set=-sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog,-mknod,-audit_control,-audit_read \
  /lib/systemd/systemd --unit=ready.service
