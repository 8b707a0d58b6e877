#!/bin/sh
# failed_build_test.sh SETUP: .ci/setup fails when the build does, also where its output goes to no terminal.
set -eu
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch/.ci" "$scratch/build" "$scratch/bin"
cp "$1" "$(dirname "$1")/clang-command" "$scratch/.ci"
# A test installs nothing.
printf '#!/bin/sh\necho install ok installed 1.0\n' > "$scratch/bin/dpkg-query"
chmod +x "$scratch/bin/dpkg-query"
ln -s /bin/true "$scratch/bin/micromamba"

builds_by() {
  printf 'rule run\n  command = %s\nbuild all: run\n' "$1" > "$scratch/build/build.ninja"
  PATH=$scratch/bin:$PATH bash "$scratch/.ci/setup" > "$scratch/output" 2>&1
}
builds_by true
if builds_by false; then
  echo "a build that failed has ended with 0"
  exit 1
fi
grep -q "the build failed" "$scratch/output"
grep -q "build is no developer's build" "$scratch/output"

# meson writes build.ninja last, so an interrupted set-up has all but that.
mkdir "$scratch/again"
echo "project('scratch')" > "$scratch/meson.build"
printf "option('%s', type: 'boolean')\n" precompiled_headers planted_bugs > "$scratch/meson_options.txt"
for _ in 1 2; do
  PATH=$scratch/bin:$PATH bash "$scratch/.ci/setup" again
  rm "$scratch/again/build.ninja"
done
