"""The users of a machine: who gets in, and whose the files are."""

import os
import stat
import subprocess
from pathlib import Path

from rig import Rig, outcome, run


def as_user(number: int) -> list[str]:
    return ["setpriv", f"--reuid={number}", f"--regid={number}", "--clear-groups"]


def may(script: str, at: Path, user: int = 0) -> bool:
    command = [*as_user(user), "sh", "-ec", script]
    return subprocess.run(command, cwd=at, capture_output=True, check=False).returncode == 0


def shown(path: Path) -> str:
    found = path.stat()
    return f"{found.st_uid}:{found.st_gid} {stat.S_IMODE(found.st_mode):o}"


class Users(Rig):
    NODES = 1

    def test_another_user_writes_what_was_opened_for_it_and_nothing_else(self) -> None:
        script = '"$@" env echo dump >dump'
        run("sh", "-ec", script, "sh", *as_user(65534), cwd=self.a)
        self.assertEqual((self.b / "dump").read_text(), "dump\n")
        self.assertTrue(may("cat dump", self.a))
        self.assertFalse(may("cat dump", self.a, 65534))

    def test_no_new_bytes_are_read_under_a_former_mode(self) -> None:
        at = self.mount("--allow-other")
        (self.a / "netrc").touch()
        (at / "netrc").stat()
        (self.a / "netrc").chmod(0o600)
        (self.a / "netrc").write_text("secret")
        self.assertFalse(may("cat netrc", at, 1002))
        self.assertTrue(may("cat netrc", at))

    def test_a_directory_that_was_just_closed_lets_nobody_through(self) -> None:
        at = self.mount("--allow-other")
        for number, script in enumerate(["cat d/f", "ls d", "rm -f d/f", "touch d/g", "mkdir d/e"]):
            home = f"home{number}"
            run("sh", "-ec", f"umask 0; mkdir -p {home}/d; touch {home}/d/f", cwd=self.a)
            script = script.replace(" d", f" {home}/d")
            self.assertTrue(may(f"cat {home}/d/f", at, 1002))
            (self.a / home).chmod(0o700)
            self.assertFalse(may(script, at, 1002), script)
            self.assertEqual(os.listdir(self.a / home / "d"), ["f"])

    def test_given_owners_and_modes_are_shown_and_not_stored(self) -> None:
        at = self.mount("--allow-other", "--uid=1001", "--gid=1002", "--umask=007")
        (self.a / "f").write_text("text")
        (self.a / "f").chmod(0o600)
        self.assertEqual([shown(at / "f"), shown(at)], ["1001:1002 660", "1001:1002 770"])
        self.assertTrue(may("echo more >>f; chmod u+x f; chown 1001:1002 f", at, 1001))
        self.assertTrue(may("cat f", at, 1002))
        self.assertFalse(may("cat f", at, 1003))
        self.assertFalse(may("chown 1003 f", at))
        self.assertEqual([shown(at / "f"), shown(self.mount() / "f")], ["1001:1002 770", "0:0 700"])

    def test_a_member_of_the_given_group_owns_what_it_makes(self) -> None:
        at = self.mount("--allow-other", "--uid=1001", "--gid=1002", "--umask=007")
        (at / "others").write_text("text")
        # The shell and git go by absolute paths.
        at.parent.chmod(0o711)
        member = ["setpriv", "--reuid=1003", "--regid=1003", "--groups=1002"]
        script = """export HOME=/nonexistent; mkdir d d/out; cd d; echo a >f; chmod +x f
            tar c f | tar x -C out; cp -p f g; git init -q r; git -C r status; test -O f
            if chmod 600 ../others || chown 1004 f; then exit 1; fi"""
        run(*member, "sh", "-ec", script, cwd=at)
        self.assertEqual(shown(at / "d/g"), "1001:1002 770")
        self.assertTrue(may("echo b >>d/g; chmod u-x d/g", at, 1001))
        self.assertFalse(may("cat d/f", at, 1003))

    def test_a_mask_keeps_the_modes_of_an_archive_and_of_a_private_file(self) -> None:
        at = self.mount("--umask=022")
        script = f"""umask 022; mkdir set; echo a >set/f; echo a >private; chmod 600 private
            cd {at}; mkdir by-tar; tar c -C {self.a} set | tar x -C by-tar; cp -a {self.a}/set by-cp
            install -m 755 set/f by-install; sed -i s/a/b/ private; sed -i.bak s/b/c/ private
            gzip private; gunzip private; chmod u+x private
            rsync -a private by-rsync"""
        run("sh", "-ec", script, cwd=self.a)
        plain = self.mount()
        modes = {"by-tar/set": 755, "by-tar/set/f": 644, "by-cp": 755, "by-cp/f": 644}
        for name, mode in {**modes, "by-install": 755, "private": 700, "by-rsync": 700}.items():
            self.assertEqual(shown(plain / name), f"0:0 {mode}", name)

    def test_a_squashed_root_has_the_rights_of_its_user(self) -> None:
        tree = """chmod 755 .; mkdir -m 1777 shared; mkdir -m 700 private; umask 022
            for name in public secret shared/other private/f; do echo text >$name; done
            chmod 600 secret; chown -R 1001 private"""
        run("sh", "-ec", tree, cwd=self.a)
        at = self.mount("--allow-other", "--root-squash", "--anonuid=1005")
        self.assertTrue(may("cat private/f", at, 1001))
        refused = """cat private/f, ls private, cat secret, echo >>public, touch public, echo >new,
            mkdir new, rm -f public, chmod 666 public, mv public shared, ln public link,
            rm -f shared/other, mknod shared/null c 1 3"""
        for script in refused.split(","):
            self.assertFalse(may(script, at), script)
        self.assertEqual(outcome(os.truncate, at / "public", 0), "EACCES")
        self.assertEqual(outcome(os.setxattr, at / "public", "user.a", b""), "EACCES")

        allowed = (
            "cat public; cd shared; echo a >f; echo b >f; mv f g; chmod 640 g; mkdir d; rmdir d"
        )
        self.assertTrue(may(allowed, at))
        self.assertFalse(may("mv shared/g shared/other", at))
        self.assertFalse(may("chown 0 shared/g", at))
        self.assertEqual(shown(self.b / "shared/g"), "1005:65534 640")

    def test_a_squashed_root_links_moves_and_writes_as_any_user(self):
        self.a.chmod(0o777)
        for name, mode in {"private": 0o600, "program": 0o4777}.items():
            (self.a / name).write_text("theirs")
            (self.a / name).chmod(mode)
        (self.a / "theirs").mkdir(0o755)
        at = self.mount("--root-squash")
        (at / "own").mkdir()
        self.assertEqual(outcome(os.link, at / "private", at / "own/f"), "EPERM")
        self.assertEqual(outcome(os.rename, at / "theirs", at / "own/d"), "EACCES")
        with open(at / "program", "a") as program:
            program.write("more")
        self.assertEqual((self.b / "program").stat().st_mode & 0o7777, 0o777)
