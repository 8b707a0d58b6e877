#include "servers.h"

#include <random>
#include <sstream>

#include "env/net/http_client.h"

namespace litefs::test {
namespace {

// Another process may take a port between the look at it and the server's start.
constexpr int kServerStartsMax = 5;

// Below the ports that the kernel hands out, so that no connection takes the port while its server restarts.
std::string free_server_port() {
  const auto loop = uv_event_loop(Log(null_log_sink()));
  for (std::random_device random;;) {
    std::string port = std::to_string(21'000 + random() % 11'000);
    if (loop->listen(":" + port, [](std::unique_ptr<Stream>) {})) return port;
  }
}

}  // namespace

std::string CoordinatorServer::program(LeaseType type) {
  const bool is_etcd = type == LeaseType::kEtcd;
  if (const char* given = std::getenv(is_etcd ? "LITEFS_ETCD" : "LITEFS_CONSUL")) return given;
  const char* directories = std::getenv("PATH");
  std::istringstream list(directories ? directories : "");
  for (std::string path; std::getline(list, path, ':');) {
    path += is_etcd ? "/etcd" : "/consul";
    if (std::error_code ignored; std::filesystem::is_regular_file(path, ignored)) return path;
  }
  return "";
}

CoordinatorServer::CoordinatorServer(CoordinatorServerOptions options) : options_(std::move(options)) { start(false); }

void CoordinatorServer::restart_empty() { start(true); }

void CoordinatorServer::start(bool keeps_port) {
  const bool is_etcd = options_.type == LeaseType::kEtcd;
  for (int attempt = 0; attempt < kServerStartsMax; ++attempt) {
    process_.reset();
    std::filesystem::remove_all(directory_.file("data"));
    if (!keeps_port) port_ = free_server_port();
    SpawnOptions spawn;
    spawn.argv = is_etcd ? etcd_command() : consul_command();
    spawn.output_path = directory_.file("log");
    process_ = Process::spawn(spawn);
    for (const Deadline deadline(wait_max()); !process_->wait(Millis(20)) && !deadline.passed();) {
      if (!takes_writes()) continue;
      if (is_etcd && !options_.secret.empty()) demand_etcd_password();
      return;
    }
  }
  throw std::runtime_error("the coordinator does not start:\n" + read_text_file(directory_.file("log")));
}

std::vector<std::string> CoordinatorServer::etcd_command() const {
  const std::string peer = "http://127.0.0.1:" + free_server_port();
  return {program(options_.type),
          "--data-dir=" + directory_.file("data"),
          "--listen-client-urls=" + url(),
          "--advertise-client-urls=" + url(),
          "--listen-peer-urls=" + peer,
          "--initial-advertise-peer-urls=" + peer,
          "--initial-cluster=default=" + peer,
          "--cert-file=" + options_.certificate_path,
          "--key-file=" + options_.certificate_path,
          "--heartbeat-interval=20",
          "--election-timeout=100",
          "--bcrypt-cost=4",
          "--unsafe-no-fsync"};
}

std::vector<std::string> CoordinatorServer::consul_command() const {
  const std::string& certificate = options_.certificate_path;
  std::ostringstream hcl;
  hcl << "disable_update_check = true\nconnect { enabled = false }\n"
      << "ports { dns = -1, grpc = -1, serf_wan = -1, serf_lan = " << free_server_port()
      << ", server = " << free_server_port() << (certificate.empty() ? ", http = " : ", http = -1, https = ") << port_
      << " }\n"
      << "cert_file = \"" << certificate << "\"\nkey_file = \"" << certificate << "\"\n";
  if (!options_.secret.empty()) {
    hcl << R"(acl { enabled = true, default_policy = "deny", tokens { master = ")" << options_.secret << "\" } }\n";
  }
  return {program(options_.type), "agent", "-dev", "-node=test", "-log-level=warn", "-client=" + options_.host,
          "-hcl=" + hcl.str()};
}

bool CoordinatorServer::takes_writes() {
  if (options_.type == LeaseType::kEtcd) return ask("POST", "/v3/lease/grant", R"({"TTL":1})").has_value();
  return ask("PUT", "/v1/session/create", "{}").has_value();
}

void CoordinatorServer::demand_etcd_password() {
  if (!ask("POST", "/v3/auth/user/add", R"({"name":"root","password":")" + options_.secret + "\"}") ||
      !ask("POST", "/v3/auth/user/grant", R"({"user":"root","role":"root"})") ||
      !ask("POST", "/v3/auth/enable", "{}")) {
    throw std::runtime_error("etcd takes no password:\n" + read_text_file(directory_.file("log")));
  }
}

std::optional<std::string> CoordinatorServer::ask(const std::string& method, const std::string& path,
                                                  const std::string& body) {
  const auto loop = uv_event_loop(Log(null_log_sink()));
  const auto client = curl_http_client(*loop).value();
  std::optional<std::string> text;
  const auto on_end = [&](Result<HttpAnswer> answer) {
    if (answer && answer.value().status == 200) text = answer.value().body;
    loop->stop();
  };
  const HttpRequest request{.method = method,
                            .url = url() + path,
                            .headers = {"X-Consul-Token: " + options_.secret},
                            .body = body,
                            .limit_ms = wait_max().count()};
  const HttpCall call = client->send(request, {.on_end = on_end});
  loop->run();
  return text;
}

}  // namespace litefs::test
