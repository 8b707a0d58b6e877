#include "support/cpp/applications.h"

#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <stdexcept>

namespace litefs::test {
namespace {

std::string program() {
  const char* path = getenv("LITEFS_LINKED_APP");
  if (!path) throw std::runtime_error("LITEFS_LINKED_APP names no program");
  return path;
}

}  // namespace

App::Answer App::try_sql(const std::string& text, Millis timeout) {
  process_->write_line(text);
  return read_answer(*process_, text, timeout);
}

App::Answer App::read_answer(Process& process, const std::string& asked, Millis timeout) {
  Answer answer;
  while (std::optional<std::string> line = process.read_line(timeout)) {
    if (*line == "ok") return answer;
    if (line->rfind("row ", 0) == 0) {
      answer.rows.push_back(line->substr(4));
    } else {
      size_t space = line->find(' ', 6);
      answer.error = std::stoi(line->substr(6));
      answer.message = space == std::string::npos ? "" : line->substr(space + 1);
      return answer;
    }
  }
  throw std::runtime_error("an application ended during: " + asked);
}

std::vector<std::string> App::sql(const std::string& text) {
  Answer answer = try_sql(text);
  if (answer.error) throw std::runtime_error(text + ": " + answer.message);
  return answer.rows;
}

std::string App::value(const std::string& text) {
  std::vector<std::string> rows = sql(text);
  if (rows.empty()) throw std::runtime_error(text + ": no row");
  return rows[0].substr(0, rows[0].find('|'));
}

void App::close() {
  process_->close_input();
  process_->join();
}

LinkedNode::LinkedNode(const std::string& directory, const std::string& tag,
                       const std::vector<std::string>& environment)
    : directory_(directory), tag_(tag) {
  SpawnOptions options;
  options.argv = {program(), directory + "/litefs.yml"};
  options.environment = environment;
  options.error_path = directory + "/log" + tag;
  std::unique_ptr<Process> process = Process::spawn(options);
  process_ = std::move(process);
  std::optional<std::string> up = process_->read_line();
  if (!up || up->rfind("up ", 0) != 0) {
    throw std::runtime_error("a node does not come up: " + up.value_or("") + read_text_file(directory + "/log" + tag));
  }
  address_ = up->substr(3);
}

App::Answer LinkedNode::try_command(const std::string& line) {
  process_->write_line(line);
  try {
    return App::read_answer(*process_, line);
  } catch (const std::runtime_error& error) {
    throw std::runtime_error(error.what() + ("\n" + read_text_file(directory_ + "/log" + tag_)));
  }
}

std::vector<std::string> LinkedNode::command(const std::string& line) {
  App::Answer answer = try_command(line);
  if (answer.error) throw std::runtime_error(line + ": " + answer.message);
  return answer.rows;
}

std::string LinkedNode::value(const std::string& connection, const std::string& database, const std::string& query) {
  std::vector<std::string> rows = sql(connection, database, query);
  if (rows.empty()) throw std::runtime_error(query + ": no row");
  return rows[0];
}

std::string LinkedNode::log() {
  std::string all;
  for (const std::string& line : command("log")) all += line + "; ";
  return all;
}

std::string LinkedNode::position(const std::string& database) { return command("position " + database).at(0); }

void LinkedNode::wait(const std::string& database, const std::string& position) {
  command("wait " + database + " " + position + " " + std::to_string(wait_max().count()));
}

std::string LinkedNode::content(const std::string& database) {
  const std::string rows = directory_ + "/rows" + tag_, pages = directory_ + "/pages" + tag_;
  command("rows " + database + " " + rows);
  command("pages " + database + " " + pages);
  return content_in_files(pages, rows);
}

void LinkedNode::stop() {
  process_->close_input();
  ExitStatus status = process_->join();
  if (!status.ok()) {
    throw std::runtime_error("an application ended with " + status.text() + ": " +
                             read_text_file(directory_ + "/log" + tag_));
  }
}

void LinkedNode::kill9() {
  process_->signal(9);
  process_->join();
}

std::string content_in_files(const std::string& pages, const std::string& rows) {
  std::ifstream in(rows, std::ios::binary);
  if (!in) throw std::runtime_error("cannot read " + rows);
  uint64_t hash = 0;
  for (char block[65536]; in.read(block, sizeof block).gcount() > 0;)
    hash = XXH3_64bits_withSeed(block, static_cast<size_t>(in.gcount()), hash);
  return std::to_string(pages_checksum(pages)) + " " + std::to_string(hash);
}

std::string workload_seconds() {
  const char* given = getenv("LITEFS_TEST_SECONDS");
  return given ? given : "3";
}

int64_t last_committed(const std::vector<std::string>& paths) {
  int64_t last = 0;
  for (const std::string& path : paths) {
    const std::string bytes = read_text_file(path);
    const size_t whole = bytes.size() / sizeof last;
    int64_t number = 0;
    if (whole > 0) std::memcpy(&number, bytes.data() + (whole - 1) * sizeof number, sizeof number);
    last = std::max(last, number);
  }
  return last;
}

void wait_for_commit(const std::vector<std::string>& paths) {
  until("a commit", [&] { return last_committed(paths) != 0; });
}

}  // namespace litefs::test
