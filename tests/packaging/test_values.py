"""What the chart renders from its values, and which values it refuses. Needs only helm."""

import subprocess
import unittest
from pathlib import Path
from typing import Any

import yaml

HERE = Path(__file__).parent
CHART = HERE / "../../packaging/helm/onefold"
EVERYTHING = f"--values={HERE}/everything.yaml"


def helm(*arguments: str) -> subprocess.CompletedProcess[str]:
    # With a given Secret no RSA key is generated, which takes seconds.
    command = ["helm", "template", "onefold", str(CHART), "--namespace=storage"]
    command += ["--set=tls.existingSecret=authority", *arguments]
    return subprocess.run(command, capture_output=True, text=True)


def render(*arguments: str) -> dict[str, Any]:
    """The specs of the objects, by KIND/NAME."""
    result = helm(*arguments)
    assert result.returncode == 0, result.stderr
    objects = filter(None, yaml.safe_load_all(result.stdout))
    return {f"{made['kind']}/{made['metadata']['name']}": made["spec"] for made in objects}


def ports(spec: dict[str, Any]) -> set[int]:
    return {entry["port"] for entry in spec["ports"]}


def pod(objects: dict[str, Any]) -> Any:
    return objects["StatefulSet/onefold"]["template"]["spec"]


class Values(unittest.TestCase):
    def refuses(self, value: str, reason: str) -> None:
        result = helm(f"--set={value}")
        self.assertNotEqual(result.returncode, 0, value)
        self.assertIn(reason, result.stderr)

    def test_an_unknown_value_is_refused_in_every_section(self) -> None:
        defaults = yaml.safe_load((CHART / "values.yaml").read_text())
        sections = [f"{name}." for name, value in defaults.items() if value and type(value) is dict]
        self.assertGreater(len(sections), 8)
        for section in ["", "persistence.disks.", "service.extraPorts[0].", *sections]:
            self.refuses(f"{section}mistyped=1", "mistyped")

    def test_values_that_cannot_work_are_refused(self) -> None:
        self.refuses("ingress.enabled=true", "needs ingress.host")
        self.refuses("serviceMonitor.enabled=true", "serviceMonitor.caSecret")
        self.refuses("removedPods={onefold-2}", "which replicas=3 keeps")

    def test_the_values_of_released_charts_are_heeded(self) -> None:
        objects = render(f"--values={HERE}/released.yaml", "--set=global.team=a,enabled=true")
        container = pod(objects)["containers"][0]
        self.assertEqual(container["image"], "registry.example.com/onefold:7")
        self.assertIn("--encryption-key-file=/run/onefold/at-rest/data.key", container["args"])
        self.assertEqual(objects["Service/onefold"]["type"], "NodePort")
        self.assertEqual(ports(render()["Service/onefold"]), {7000, 2379, 9000, 8080})

    def test_peer_and_metrics_ports_are_never_published_with_s3(self) -> None:
        for value in ["type=LoadBalancer", "type=NodePort"]:
            objects = render(f"--set=service.{value}")
            self.assertEqual(ports(objects["Service/onefold"]), {2379, 9000})
            self.assertEqual(ports(objects["Service/onefold-admin"]), {7000, 8080})
            self.assertEqual(objects["Service/onefold-admin"]["type"], "ClusterIP")
        extra = "service.extraPorts[0]"
        for way in ["port=7000", f"port=80,{extra}.targetPort=http"]:
            self.refuses(f"{extra}.name=a,{extra}.{way}", "never published with S3")

    def test_disks_and_further_volumes_are_mounted(self) -> None:
        objects = render(EVERYTHING)
        claims = objects["StatefulSet/onefold"]["volumeClaimTemplates"]
        classes = [claim["spec"].get("storageClassName") for claim in claims]
        self.assertEqual(classes, [None, "spinning", "spinning"])
        container = pod(objects)["containers"][0]
        mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
        volumes = [claim["metadata"] for claim in claims] + pod(objects)["volumes"]
        self.assertEqual(set(mounts), {volume["name"] for volume in volumes})
        self.assertEqual(mounts["backups"], "/backups")
        self.assertIn(f"--chunk-dir={mounts['disk-1']}/chunks", container["args"])

    def test_the_ingress_leads_to_s3_under_a_name_of_the_certificate(self) -> None:
        objects = render(EVERYTHING)
        [rule] = objects["Ingress/onefold"]["rules"]
        [path] = rule["http"]["paths"]
        self.assertEqual(path["backend"]["service"], {"name": "onefold", "port": {"name": "s3"}})
        arguments = pod(objects)["containers"][0]["args"]
        [names] = [word for word in arguments if word.startswith("--tls-name=")]
        self.assertIn(rule["host"], names.split(","))
        [endpoint] = objects["ServiceMonitor/onefold"]["endpoints"]
        self.assertIn(endpoint["tlsConfig"]["serverName"], names.split(","))
        self.assertIn("--trusted-proxies=10.1.0.0/16,10.2.0.0/16", arguments)

    def test_the_policy_opens_only_the_ports_of_applications_to_everybody(self) -> None:
        def open_ports(*arguments: str) -> list[set[int]]:
            rules = render(*arguments)["NetworkPolicy/onefold"]["ingress"]
            return [ports(rule) for rule in rules if not rule.get("from")]

        self.assertEqual(open_ports("--set=networkPolicy.enabled=true"), [{2379, 9000}])
        self.assertEqual(open_ports(EVERYTHING), [{2379, 9000, 2500, 8100}])
        clients = "--set=networkPolicy.clients[0].ipBlock.cidr=192.0.2.0/24"
        self.assertEqual(open_ports(EVERYTHING, clients), [])


if __name__ == "__main__":
    unittest.main()
