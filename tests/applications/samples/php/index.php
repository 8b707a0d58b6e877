<?php
http_response_code(500);
require "database.php";
$db->exec("CREATE TABLE IF NOT EXISTS notes(name)");
$db->prepare("INSERT INTO notes VALUES(?)")->execute([basename($_SERVER["REQUEST_URI"])]);
http_response_code(201);
