/**
 * Shell text that replaces a host's repositories by two in /srv/debs. `stable` has demo-lib and demo-tool in versions 1
 * and 2, and demo-extra, which demo-tool 2 needs; `backports` has demo-lib 3. demo-port has version 1 in `stable` and
 * 2 in `backports`; demo-app and demo-unused are in neither.
 */
export const demoRepositories = `
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/* /srv/debs
mkdir -p /srv/debs/tree/DEBIAN /srv/debs/stable /srv/debs/backports
pack() {
  control=/srv/debs/tree/DEBIAN/control deb=$1_$2.deb
  printf '%s\\n' "Package: $1" "Version: $2" 'Architecture: all' 'Maintainer: lab <lab@example.org>' \\
    'Description: test' \${3:+"Depends: $3"} >$control
  rm -rf /srv/debs/tree/opt; mkdir /srv/debs/tree/opt; echo "$2" >/srv/debs/tree/opt/$1
  SOURCE_DATE_EPOCH=1 dpkg-deb -Znone --build /srv/debs/tree $deb >/dev/null
  printf '%s\\n' "$(cat $control)" "Filename: ./$deb" "Size: $(stat -c %s $deb)" "SHA256: $(sum $deb)" '' >>Packages
}
sum() { sha256sum "$1" | cut -c 1-64; }
release() {
  printf '%s\\n' "$@" "Date: $(date -Ru)" SHA256: " $(sum Packages) $(stat -c %s Packages) Packages" >Release
  echo "deb [trusted=yes] file:$PWD ./" >>/etc/apt/sources.list
}
cd /srv/debs; pack demo-app 1 demo-lib; pack demo-unused 1
cd stable; pack demo-lib 1; pack demo-lib 2; pack demo-extra 1; pack demo-port 1
pack demo-tool 1 demo-lib; pack demo-tool 2 'demo-lib, demo-extra'; release 'Suite: stable'
cd ../backports; pack demo-lib 3; pack demo-port 2; release 'Suite: backports' 'NotAutomatic: yes'
apt-get -qq update`
